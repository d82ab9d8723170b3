//! The contract of exposure on a real cluster: one cluster for all of it, one namespace and one operator per scenario.
//! Scenarios that disturb the whole cluster are in `disturbed`.

mod conditions;
mod foreign;
mod garage;
mod ha;
mod hostile;
mod leader;
mod requests;
mod rights;
