package import ApusPrimitives

extension PartitionIndex {
    /// The partition of a group or a transactional id, as every Kafka broker computes it: Java's hash
    /// of the id, without its sign.
    ///
    /// - Parameter count: partitions of the coordinators' topic; at least 1.
    package init(coordinating id: String, of count: Int) {
        let hash = id.javaHashCode
        self.init(hash == .min ? 0 : abs(hash) % Int32(count))
    }
}

extension String {
    package var javaHashCode: Int32 { utf16.reduce(0) { $0 &* 31 &+ Int32($1) } }
}
