extension String {
    /// Whether Kafka reads it in a record: its strings have at most 32,767 bytes, in keys and in
    /// values. Whatever a client says that goes into a record is refused where it does not fit.
    package var fitsRecord: Bool { utf8.count <= Int(Int16.max) }
}
