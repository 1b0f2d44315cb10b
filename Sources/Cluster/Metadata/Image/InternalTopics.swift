/// The topics that brokers keep for themselves: clients read them, and write none.
package enum InternalTopics {
    package static func contains(_ name: String) -> Bool {
        TopicName.isInternal(name)
    }
}
