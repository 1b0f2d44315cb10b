/// `apus topic`: topics of a cluster.
enum TopicCommands {
    static var family: CommandFamily {
        CommandFamily(
            word: "topic",
            commands: [
                ("list", TopicList.self), ("create", TopicCreate.self),
                ("describe", TopicDescribe.self), ("alter", TopicAlter.self),
                ("delete", TopicDelete.self), ("delete-records", TopicDeleteRecords.self),
            ])
    }
}
