//! Real requests through Contour and Envoy to a real Garage: names, documents, neighbours, a Gateway that comes and
//! goes, certificates by HTTP-01, hand-over. The test plays the operator that owns buckets and clusters (companion mode).

mod acme;
mod gateway;
mod handover;
mod names;
mod pair;
mod world;
