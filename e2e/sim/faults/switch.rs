
/// Whether the simulator's proof has switched this fault on. Only the proof's copy of the sources has this function.
pub fn has_fault(name: &str) -> bool {
    static FAULTS: std::sync::OnceLock<String> = std::sync::OnceLock::new();
    let faults = FAULTS.get_or_init(|| std::env::var("SIM_FAULT").unwrap_or_default());
    faults.split(',').any(|fault| fault == name)
}
