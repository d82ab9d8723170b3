//! A cluster of plain processes on loopback, from conda-forge's builds. It needs no root and no Go, and runs no Pods.
//!
//! `prebuilt` fetches the programs, `processes` ties them to the demo's life, and `control_plane` is Kubernetes. `website`
//! and `tyk` add what each demo needs, and `demo` runs one of them.

pub mod control_plane;
pub mod demo;
pub mod prebuilt;
mod processes;
pub mod traefik;
pub mod tyk;
mod website;
