internal import ApusConnectData
internal import ApusEvents
internal import ApusPrimitives

/// The topics that a sink reads.
struct SinkTopics {
    private enum Start: String, CaseIterable {
        case earliest, latest
    }

    let names: [String]
    let pattern: NamePattern?
    /// Whether it begins at the end of a topic in which it has no position.
    let startsAtEnd: Bool

    init(_ settings: SettingsReader, deadLetters: String?) {
        names = Set(settings.list("topics", "The topics to read.")).sorted()
        let source = settings.optionalText(
            "topics.regex", "A regular expression for the topics to read.")
        pattern = source.flatMap { text in
            settings.checking("topics.regex") { try NamePattern(text) }
        }
        startsAtEnd =
            settings.choice(
                "consumer.override.auto.offset.reset", default: Start.earliest,
                "Where a new sink begins.")
            == .latest
        if names.isEmpty == (source == nil) {
            settings.refuse("topics", "set either topics or topics.regex")
        }
        for name in names { settings.requireUsable(topic: name, of: "topics") }
        if let deadLetters, includes(deadLetters) {
            settings.refuse(
                "errors.deadletterqueue.topic.name", "the sink would read its own dead letters")
        }
    }

    func includes(_ topic: String) -> Bool { pattern?.matches(topic) ?? names.contains(topic) }
}

/// How a source creates the topics that are missing: Kafka Connect's `topic.creation.*`.
struct TopicCreation {
    private struct Group {
        var include: [NamePattern] = []
        var exclude: [NamePattern] = []
        var partitions: Int?
        var replicas: Int?
        var settings: [(name: String, value: String)] = []
    }

    private var fallback = Group()
    private var groups: [Group] = []

    init(_ settings: SettingsReader) {
        let own = settings.scoped("topic.creation.")
        own.allowOnly("enable", "true")
        let names = own.list("groups", "Groups of topics that are created with other settings.")
        fallback = Self.group(own.scoped("default."), hasPatterns: false)
        groups = names.filter { $0 != "default" }.prefix(100).map {
            Self.group(own.scoped($0 + "."), hasPatterns: true)
        }
    }

    private static func group(_ settings: SettingsReader, hasPatterns: Bool) -> Group {
        func patterns(_ name: String) -> [NamePattern] {
            guard hasPatterns else { return [] }
            return settings.list(name, "Regular expressions for the group's topics.").compactMap {
                text in
                settings.checking(name) { try NamePattern(text) }
            }
        }
        func count(_ name: String, upTo limit: Int) -> Int? {
            let number = settings.optionalInteger(
                name, in: -1...limit, "For new topics; -1 for the cluster's default.")
            if number == 0 { settings.refuse(name, "it must be -1 or a positive number") }
            return number
        }
        let own = ["include", "exclude", "partitions", "replication.factor"]
        return Group(
            include: patterns("include"), exclude: patterns("exclude"),
            partitions: count("partitions", upTo: 100_000),
            replicas: count("replication.factor", upTo: Int(Int16.max)),
            settings: settings.all(beginningWith: "").filter { !own.contains($0.name) })
    }

    func request(for topic: String) -> TopicRequest {
        let group =
            groups.first { group in
                group.include.contains { $0.matches(topic) }
                    && !group.exclude.contains { $0.matches(topic) }
            } ?? fallback
        var request = TopicRequest(topic, partitions: group.partitions ?? fallback.partitions ?? -1)
        request.replicas = (group.replicas ?? fallback.replicas).flatMap { $0 < 0 ? nil : $0 }
        request.settings = Dictionary((fallback.settings + group.settings).map { ($0, $1) }) { $1 }
        request.isCompacted = request.settings["cleanup.policy"]?.contains("compact") == true
        let deletes = request.settings["cleanup.policy"]?.contains("delete") != false
        request.retention = !deletes ? nil : request.settings["retention.ms"].flatMap { Int64($0) }
        request.keepsDefaults = true
        return request
    }
}

extension SettingsReader {
    func requireUsable(topic: String, of setting: String) {
        _ = checking(setting) { try host.requireUsable(topic: topic) }
    }
}

extension ConnectHost {
    func requireUsable(topic: String) throws(ConnectError) {
        if let error = EventLogError(checking: topic) { throw ConnectError(.record, error.message) }
        if isOwnTopic(topic) {
            throw ConnectError(.record, "no connector may use \(topic), which is one of Apus's own")
        }
    }
}
