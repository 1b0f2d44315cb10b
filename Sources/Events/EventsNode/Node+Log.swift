public import ApusClient
public import ApusEvents
// Whoever imports this module sees the node, the client and the log's own types too.
@_exported public import ApusEventsClient
internal import ApusMetrics
internal import ApusPrimitives
@_exported public import ApusServer

extension Node.Options {
    /// The settings of the client behind `Node.log`, such as its TLS and its login.
    ///
    ///     options.client.security = KafkaSecurity(login: .scramSHA512("shop", password: secret))
    ///
    /// While `servers` is empty, it connects to the node's first listener.
    public var client: KafkaSettings {
        get { companion as? KafkaSettings ?? KafkaSettings("") }
        set { companion = newValue }
    }
}

extension Node {
    /// This node's cluster as an `EventLog`. It appends and reads at whichever node leads a partition,
    /// and ends when the node stops.
    ///
    /// It is a client of the node's first listener. If that needs TLS or a login, set them in the node's
    /// `Options.client`; otherwise each call throws `denied`. The client's warnings go to
    /// `Options.onMessage`. Without that hook, those of jobs go to standard error.
    public var log: EventLog { EventLog(KafkaBackend(ownClient, owner: self)) }

    var ownClient: Result<Kafka, EventLogError> {
        let client = companion(Result<Kafka, EventLogError>.self) {
            do throws(EventLogError) {
                let kafka = try makeClient()
                return (.success(kafka), { try? await kafka.close() })
            } catch {
                return (.failure(error), {})
            }
        }
        return client ?? .failure(EventLogError(.closed, "node \(id) has stopped"))
    }

    private func makeClient() throws(EventLogError) -> Kafka {
        var settings = options.client
        let needed = settings.servers.isEmpty ? securityProtocol : nil
        if settings.servers.isEmpty { settings.servers = bootstrapServers }
        guard !settings.servers.isEmpty else {
            throw EventLogError(.invalidArgument, "node \(id) has no listener for clients")
        }
        let kafka: Kafka
        do { kafka = try Kafka(settings) } catch {
            throw EventLogError(
                .invalidArgument, "Options.client of node \(id): \(error)", cause: error)
        }
        if let needed, needed != kafka.securityProtocol {
            Task { try await kafka.close() }
            throw EventLogError(
                .denied,
                "the first listener of node \(id) uses \(needed), and its log would use "
                    + "\(kafka.securityProtocol); set client.security in the node's options")
        }
        guard let onMessage = options.onMessage else { return kafka }
        // It ends when the client closes.
        Task { [events = kafka.events] in
            for await event in events where event.level >= .warning {
                onMessage(
                    event.level == .error ? .error : .warning, "log: \(event.message.printable)")
            }
        }
        return kafka
    }

    /// The offsets, size and in-sync replicas of each partition on this node, and how many are in trouble.
    public func metrics() async throws -> [LogMetric] {
        let survey = try await partitionFigures()
        let counts = survey.counts.map { LogMetric($0.name, $0.count) }
        return counts
            + survey.replicas.flatMap { replica in
                let place = Place(replica.topic, replica.partition)
                return LogMetric.all(
                    of: place, start: replica.start, end: replica.end, bytes: replica.bytes)
                    + [
                        LogMetric(
                            "partition-in-sync-replicas", replica.inSync, labels: place.labels)
                    ]
            }
    }
}
