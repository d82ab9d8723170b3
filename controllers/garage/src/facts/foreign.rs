//! Recognises the objects of garage-operator. Pure.

/// The end of garage-operator's finalizers. That operator knows the fields of its own objects.
const FOREIGN_FINALIZERS: &str = ".garage.rajsingh.info/finalizer";

/// Whether garage-operator manages the object.
pub(super) fn has_foreign_finalizer(metadata: &kube::core::ObjectMeta) -> bool {
    let mut finalizers = metadata.finalizers.iter().flatten();
    finalizers.any(|name| name.ends_with(FOREIGN_FINALIZERS))
}
