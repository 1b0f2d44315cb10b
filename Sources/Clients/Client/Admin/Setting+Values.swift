extension [Setting] {
    /// By name, without secrets.
    package func values(where isWanted: (Setting) -> Bool) -> [String: String] {
        Dictionary(filter(isWanted).map { ($0.name, $0.value) }) { $1 }.compactMapValues { $0 }
    }
}
