//! The orders of layers that the compiler refuses, each with its reason. The other wrong orders are in the table of
//! `tests/stack_order.rs`, where removing any layer or swapping any two neighbours makes a named property fail.
//! Documentation only; there is no code here.
//!
//! Stages have types of their own: a controller returns a [`Plan`](crate::Plan), `Labels` turns it into
//! [`Labelled`](super::labels::Labelled), `Children` into [`Settled`](crate::Settled), `Report` into
//! [`Outcome`](crate::Outcome). This order compiles:
#![doc = story!("", "Outcome", "
    .layer(RetryLayer(FailureCounts::default()))
    .layer(ReportLayer::new(controller.clone(), reporting, &Default::default()))
    .layer(EffectsLayer::<P, E>::new(effects, writer, \"m\"))
    .layer(ChildrenLayer(owned))
    .layer(LabelsLayer(metadata))
    .layer(RequirementsLayer::new(controller.clone(), presence, features))")]
//! # Removed
//!
//! Without `Report`, no layer turns the settled result into an outcome:
#![doc = story!("compile_fail", "Outcome", "
    .layer(RetryLayer(FailureCounts::default()))
    .layer(ChildrenLayer(owned))
    .layer(LabelsLayer(metadata))
    .layer(RequirementsLayer::new(controller.clone(), presence, features))")]
//! Without `Children` nothing is settled:
#![doc = story!("compile_fail", "Outcome", "
    .layer(ReportLayer::new(controller.clone(), reporting, &Default::default()))
    .layer(LabelsLayer(metadata))
    .layer(RequirementsLayer::new(controller.clone(), presence, features))")]
//! Without `Labels` children would be created without labels, never seen by the cache, and created again:
#![doc = story!("compile_fail", "Settled<P::Plan>", "
    .layer(ChildrenLayer(owned))
    .layer(RequirementsLayer::new(controller.clone(), presence, features))")]
//! # Swapped
//!
//! `Children` outside `Effects`: effects work on what was settled, and children are applied before:
#![doc = story!("compile_fail", "Settled<P::Plan>", "
    .layer(ChildrenLayer(owned))
    .layer(EffectsLayer::<P, E>::new(effects, writer, \"m\"))
    .layer(LabelsLayer(metadata))")]
//! `Labels` outside `Children`: what is applied cannot be labelled afterwards:
#![doc = story!("compile_fail", "Settled<P::Plan>", "
    .layer(LabelsLayer(metadata))
    .layer(ChildrenLayer(owned))")]
//! `Requirements` outside `Labels`: what holds answers a plan, and only a plan can be labelled:
#![doc = story!("compile_fail", "Settled<P::Plan>", "
    .layer(ChildrenLayer(owned))
    .layer(RequirementsLayer::new(controller.clone(), presence, features))
    .layer(LabelsLayer(metadata))")]
