//! Facts about Tyk Gateway as a program: the settings that it needs, and the names of one that Routewright runs. Pure;
//! `controllers/managed` creates the Pods.

pub mod managed;
pub mod tyk_settings;
