package import ApusConnectData
package import ApusPrimitives

/// What a configuration comes to: a task, with its transforms and converters. Used by one task.
///
/// Creating it reads the files of references, and does no other I/O. It can run only if it has no problems.
package final class ConnectorPlan {
    enum Role {
        case source(any SourceTask, TopicCreation)
        case sink(any SinkTask, SinkTopics)
    }

    private enum Tolerance: String, CaseIterable {
        case none, all
    }

    package private(set) var name: ConnectorName?
    /// The first name of its class; nil if that is not known.
    package private(set) var className: String?
    private(set) var role: Role?
    let conversion: RecordConversion
    let transforms: TransformChain
    let toleratesErrors: Bool
    let deadLetters: String?
    let writesContextHeaders: Bool
    let redaction: Redaction
    private let reader: SettingsReader

    package init(_ given: ConnectSettings, host: ConnectHost) {
        var settings = given
        let notices = RecordConversion.addDefaults(host.defaults, to: &settings)
        var references = ConfigReferences(host)
        var unresolved: [(name: String, problem: String)] = []
        let unmasked = settings
        for (name, value) in settings.pairs where name != "name" {
            do { settings[name] = try references.resolve(value) } catch {
                unresolved.append((name, "\(error)"))
            }
        }
        redaction = Redaction(unmasked, resolved: references.resolved)
        let reader = SettingsReader(settings, host: host)
        self.reader = reader
        for (name, problem) in unresolved { reader.refuse(name, problem) }
        notices.forEach(reader.notice)
        let text = reader.requiredText("name", "The connector's name.")
        name = reader.checking("name") { try ConnectorName(text) }
        let stated = reader.requiredText("connector.class", "The connector's class.")
        _ = reader.integer(
            "tasks.max", default: 1, in: 1...Int(Int32.max),
            "A source has one task, and a sink has one on each instance.")
        conversion = RecordConversion(reader)
        transforms = TransformChain(reader)
        toleratesErrors =
            reader.choice(
                "errors.tolerance", default: Tolerance.none, "Whether bad records are set aside.")
            == .all
        deadLetters = reader.optionalText(
            "errors.deadletterqueue.topic.name", "The topic for records that are set aside.")
        writesContextHeaders = reader.flag(
            "errors.deadletterqueue.context.headers.enable", default: false,
            "Whether dead letters have Kafka Connect's headers too.")
        readRole(of: stated)
    }

    package var isSource: Bool { if case .source? = role { true } else { false } }

    /// The task of a source.
    package var source: (any SourceTask)? {
        if case .source(let task, _)? = role { task } else { nil }
    }

    /// What a source leaves outside when it stops.
    package var leftover: String? { source?.leftover.map { redaction($0) } }

    package var definitions: [SettingDeclaration] { reader.definitions }

    package var problems: [(name: String, text: String)] {
        reader.problems.map { ($0, redaction($1)) }
    }

    var notices: [String] { reader.notices }

    /// Throws all problems, a line for each.
    package func requireValid() throws(ConnectError) {
        if problems.isEmpty { return }
        let lines = problems.prefix(50).map { "\($0.name.prefix(200)): \($0.text)" }
        throw ConnectError(.settings, lines.joined(separator: "\n"))
    }

    private func readRole(of stated: String) {
        if let plugin = ConnectPlugins.sources.first(where: { $0.isNamed(stated) }) {
            className = plugin.classNames[0]
            role = .source(plugin.make(reader), TopicCreation(reader))
        } else if let plugin = ConnectPlugins.sinks.first(where: { $0.isNamed(stated) }) {
            className = plugin.classNames[0]
            role = .sink(plugin.make(reader), SinkTopics(reader, deadLetters: deadLetters))
        } else {
            // Its other settings cannot be judged.
            return reader.refuse(
                "connector.class",
                "Apus has no connector \(stated.prefix(200)); Kafka Connect runs on Apus, and can load that class. "
                    + "Apus has \(Self.shortNames)")
        }
        if let deadLetters {
            reader.requireUsable(topic: deadLetters, of: "errors.deadletterqueue.topic.name")
        }
        readNeedless()
        reader.refuseUnread()
    }

    private static var shortNames: String {
        let all = ConnectPlugins.sources.map(\.classNames) + ConnectPlugins.sinks.map(\.classNames)
        return Set(all.compactMap { $0[0].split(separator: ".").last }).sorted().joined(
            separator: ", ")
    }

    /// Those that tune Kafka Connect or its clients, or ask for what Apus does anyway.
    private func readNeedless() {
        reader.allowOnly("exactly.once.support", "requested", "required")
        reader.allowOnly("transaction.boundary", "poll", "interval")
        reader.allowOnly("consumer.override.isolation.level", "read_committed")
        reader.allowOnly("errors.log.enable", "true", "false")
        reader.ignore(
            "errors.retry.timeout", "errors.retry.delay.max.ms", "errors.log.include.messages",
            "errors.deadletterqueue.topic.replication.factor", "config.action.reload",
            "tasks.max.enforce",
            "transaction.boundary.interval.ms", "offsets.storage.topic", "offset.flush.interval.ms",
            "offset.flush.timeout.ms", "connector.plugin.version", "confluent.license",
            "confluent.topic.*")
        // Kafka Connect reads these only in a worker's file, or they come from a tool that has written the configuration.
        reader.ignore(
            "schemas.enable", "connector.displayName", "connector.id",
            "producer.interceptor.classes", "consumer.interceptor.classes",
            "consumer.auto.offset.reset")
        reader.scoped("producer.override.").ignore(
            "acks", "batch.size", "buffer.memory", "client.id", "compression.type",
            "delivery.timeout.ms",
            "enable.idempotence", "linger.ms", "max.block.ms",
            "max.in.flight.requests.per.connection",
            "max.request.size", "request.timeout.ms", "retries", "retry.backoff.ms")
        reader.scoped("consumer.override.").ignore(
            "client.id", "fetch.*", "heartbeat.interval.ms", "max.partition.fetch.bytes",
            "max.poll.*",
            "request.timeout.ms", "session.timeout.ms")
    }
}
