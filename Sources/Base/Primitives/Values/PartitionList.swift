extension [TopicPartition] {
    /// The first few, and how many more there are: for a message.
    package var firstFew: String {
        let named = prefix(5).map(\.description).joined(separator: ", ")
        return count > 5 ? "\(named) and \(count - 5) more" : named
    }
}
