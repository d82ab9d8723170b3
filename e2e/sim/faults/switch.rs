
/// Whether the simulator's proof has switched this fault on. Only the proof's copy of the sources has this function.
pub fn has_fault(name: &str) -> bool {
    static FAULT: std::sync::OnceLock<Option<String>> = std::sync::OnceLock::new();
    FAULT.get_or_init(|| std::env::var("SIM_FAULT").ok()).as_deref() == Some(name)
}
