//! Stories of buckets and handles: the whole operator on the in-process API server, with a Garage in memory, and the
//! exact log of what it asked of either. The tests of `garage::bucket` cover the single steps in Garage.

mod adoption;
mod bad_input;
mod buckets;
mod coexistence;
mod crash;
mod emptying;
mod emptying_doubts;
mod faults;
mod handles;
mod hazards;
mod hosts;
mod http;
mod keys;
mod nodes;
mod pause;
mod renames;
mod rivals;
mod rules;
mod sight;
mod sites;
mod status_edits;
mod unknown_fields;
mod way_back;
mod world;
