internal import ApusClient
internal import ApusHTTP
internal import ApusJSONText
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSchemas

/// The routes of the records' listener: a part of Confluent's REST Proxy, and reading without a consumer instance.
struct RecordRoutes: Sendable {
    /// A request that may last, and is served through an `OpenRequest`.
    enum Stream: Sendable {
        case page(topic: String)
        case events(topic: String)
        case partition(topic: String, String)
        case produce(cluster: String, topic: String)

        var topic: String {
            switch self {
            case .page(let topic), .events(let topic), .partition(let topic, _),
                .produce(_, let topic):
                topic
            }
        }

        /// Whether there is nothing left to do once the peer sends no more.
        var endsWithPeer: Bool { if case .produce = self { false } else { true } }
    }

    static let v2Type = "application/vnd.kafka.v2+json"

    /// Nil if it is switched off.
    let registry: (any RecordSchemas)?
    /// No caller may write to it.
    let schemasTopic: String
    /// No caller may write to the connectors' own topics, or read their secrets.
    let connect: ConnectorSettings
    let bodyLimit: Int
    let bodies: Allowance
    let parsing: ParsingMemory
    let admission: Admission
    let meters: ServingMeters
    let random: any RandomSource
    let warnings: DataWarnings

    /// Confluent's server has the routes of v3 under `/kafka`.
    private static func segments(of request: HTTPRequest) -> [String]? {
        request.segments.map { $0.starts(with: ["kafka", "v3"]) ? Array($0.dropFirst()) : $0 }
    }

    func stream(for head: HTTPRequest) -> Stream? {
        let mayFlow = head.method == "POST" && head.bodyLength ?? .max > bodyLimit
        guard head.method == "GET" || mayFlow, let path = Self.segments(of: head) else {
            return nil
        }
        if head.method == "GET" {
            if let found = path.matching("topics", nil, "partitions", nil, "records") {
                return .partition(topic: found[0], found[1])
            }
            guard let found = path.matching("topics", nil, "records") else { return nil }
            let wantsEvents = head.fields["accept"]?.contains(EventStream.contentType) == true
            return wantsEvents ? .events(topic: found[0]) : .page(topic: found[0])
        }
        return path.matching("v3", "clusters", nil, "topics", nil, "records").map {
            .produce(cluster: $0[0], topic: $0[1])
        }
    }

    func serve(_ stream: Stream, _ open: OpenRequest, for caller: Caller) async throws {
        let kafka = try kafka(of: caller)
        defer { withExtendedLifetime(caller) {} }
        try connect.requireReadable(stream.topic)
        let reading = ReadRoutes(kafka: kafka, meters: meters, random: random, request: open.head)
        switch stream {
        case .page(let topic): open.respond(try await reading.page(of: topic))
        case .partition(let topic, let number):
            open.respond(try await reading.page(of: topic, partition: Self.partition(number)))
        case .events(let topic):
            let events = EventStream(reader: try await reading.reader(of: topic), open: open)
            try await events.run { _ = try await admission.confirm(caller) }
        case .produce(let cluster, let topic):
            let produce = try await produceV3(cluster, topic, open.head, for: caller)
            try await produce.flow(open, bodies: bodies, parsing: parsing) {
                try await admission.confirm(caller).rights
            }
        }
    }

    func respond(to request: HTTPRequest, for caller: Caller) async throws -> HTTPResponse {
        defer { withExtendedLifetime(caller) {} }
        guard let path = Self.segments(of: request) else {
            throw RegistryError(400, "The path has a malformed escape.")
        }
        if path.first == "consumers" {
            throw RegistryError(
                501, "There are no consumer instances. Read by GET /topics/TOPIC/records instead.")
        }
        let topics = TopicRoutes(cluster: try kafka(of: caller).cluster, request: request)
        if ["GET", "HEAD"].contains(request.method), let response = try await topics.response(path)
        {
            return response
        }
        if request.method == "POST", let response = try await produce(request, path, for: caller) {
            return response
        }
        if path.starts(with: ["v3", "clusters"]), path.count > 3, path.last != "records" {
            throw RegistryError(
                501,
                "Of v3 there is only POST /v3/clusters/ID/topics/TOPIC/records. "
                    + "Administer the cluster with the apus command.")
        }
        let isKnown = ["topics", "brokers", "v3"].contains(path.first)
        throw isKnown && request.method != "GET" ? RegistryError.wrongMethod : .notFound
    }

    private func produce(
        _ request: HTTPRequest, _ path: [String], for caller: Caller
    ) async throws -> HTTPResponse? {
        let memory = try await parsing.reserve(ParsingMemory.cost(of: request.body))
        defer { withExtendedLifetime(memory) {} }
        if let found = path.matching("topics", nil)
            ?? path.matching("topics", nil, "partitions", nil)
        {
            let partition = try found.dropFirst().first.map(Self.partition)
            let produce = ProduceV2(writer: try writer(found[0], for: caller), partition: partition)
            return try await produce.respond(to: request)
        }
        guard let found = path.matching("v3", "clusters", nil, "topics", nil, "records") else {
            return nil
        }
        return try await produceV3(found[0], found[1], request, for: caller).respond(
            to: request.body)
    }

    private func produceV3(
        _ cluster: String, _ topic: String, _ head: HTTPRequest, for caller: Caller
    ) async throws -> ProduceV3 {
        // It also keeps out the forms of other sites, which cannot send this type.
        guard head.mediaType == HTTPResponse.plainJSON else {
            throw RegistryError(415, "Content-Type must be application/json.")
        }
        let writer = try writer(topic, for: caller)
        try await TopicRoutes.require(clusterID: cluster, writer.kafka.cluster)
        return ProduceV3(writer: writer, clusterID: cluster)
    }

    private func writer(_ topic: String, for caller: Caller) throws -> TopicWriter {
        guard topic.exact != schemasTopic.exact else {
            throw RegistryError(40301, "Only the registry writes to \(schemasTopic).")
        }
        try TopicRoutes.check(name: topic)
        try connect.requireWritable(topic)
        return TopicWriter(
            kafka: try kafka(of: caller), topic: topic, registry: registry, rights: caller.rights,
            bodyLimit: bodyLimit, meters: meters, warnings: warnings)
    }

    private func kafka(of caller: Caller) throws -> Kafka {
        guard let kafka = caller.client?.kafka else {
            throw RegistryError(
                40301,
                "The gateway shows its own certificate to the brokers, and does not lend it to callers. "
                    + "Records over HTTP need a SASL listener in bootstrap.servers.")
        }
        return kafka
    }

    static func partition(_ text: String) throws -> Int32 {
        guard let number = Int32(text), number >= 0 else { throw RegistryError.noPartition(text) }
        return number
    }
}

extension RegistryError {
    static func noPartition(_ number: some CustomStringConvertible) -> Self {
        Self(40402, "Partition \(number.description.abridged) does not exist.")
    }
}

extension [String] {
    /// The segments at the pattern's nils, if all others are the pattern's.
    func matching(_ pattern: String?...) -> [String]? {
        guard count == pattern.count, zip(self, pattern).allSatisfy({ $1 == nil || $0 == $1 })
        else {
            return nil
        }
        return zip(self, pattern).filter { $1 == nil }.map(\.0)
    }
}

extension HTTPRequest {
    /// Content-Type in lower case, without its parameters.
    var mediaType: String {
        let field = (fields["content-type"] ?? "").utf8
        return String(Substring(field.prefix { $0 != UInt8(ascii: ";") && $0 != 0x20 }))
            .lowercased()
    }
}
