/// Settings of listeners and connections.
extension ConfigurationKey {
    static let networkKeys: [ConfigurationKey] = [
        .init(
            "listeners", .list, default: "PLAINTEXT://127.0.0.1:9092", .high,
            """
            Where to listen, as NAME://host:port separated by commas. An empty host or 0.0.0.0 \
            means every address; port 0 takes a free port; an IPv6 address stands in brackets.
            """),
        .init(
            "advertised.listeners", .list, default: nil, .high,
            """
            What clients are told to connect to, as NAME://host:port with the names of listeners. \
            A listener not named here is advertised as it stands, one without a host under this \
            machine's name.
            """),
        .init(
            "listener.security.protocol.map", .list, default: "PLAINTEXT:PLAINTEXT", .low,
            """
            The security protocol of each listener name, as NAME:PROTOCOL: PLAINTEXT, SSL, SASL_PLAINTEXT or \
            SASL_SSL. Without it these names stand for themselves, and controllers speak PLAINTEXT.
            """),
        .init(
            "inter.broker.listener.name", .string, default: nil, .medium,
            "The listener brokers use among themselves; PLAINTEXT, or the first one, if not set."),
        .init(
            "security.inter.broker.protocol", .string, default: nil,
            limit: .oneOf(SecurityProtocol.allCases.map(\.name)),
            .medium,
            "An older way to say inter.broker.listener.name; not both."),
        .init(
            "num.network.threads", .int, default: nil, limit: .between(1, 1024), .high,
            """
            Event loops that serve connections; one for each processor if not set. Kafka can change it \
            while a broker runs; here it is read at start only, for a connection keeps its loop.
            """),
        .init(
            "socket.send.buffer.bytes", .int, default: "-1", limit: .atLeast(-1), .high,
            "The system's send buffer of each connection; -1 leaves it to the system."),
        .init(
            "socket.receive.buffer.bytes", .int, default: "-1", limit: .atLeast(-1), .high,
            "The system's receive buffer of each connection; -1 leaves it to the system."),
        .init(
            "socket.request.max.bytes", .int, default: "104857600", limit: .atLeast(1), .high,
            """
            The longest request; a connection that announces a longer one is closed. Nor may the \
            compressed batches of a request expand to more.
            """),
        .init(
            "socket.listen.backlog.size", .int, default: "50", limit: .atLeast(1), .medium,
            "Connections that may wait to be accepted."),
        .init(
            "connections.max.idle.ms", .long, default: "600000", .medium,
            "Milliseconds after which a silent connection is closed; negative: never."),
        .init(
            "max.connections", .int, default: "2147483647", limit: .atLeast(1), .medium,
            update: .clusterWide,
            """
            Connections held at once. A lower limit closes none that is open. Where other brokers have a \
            listener of their own (inter.broker.listener.name), theirs are counted, and not refused for it.
            """),
        .init(
            "max.connection.creation.rate", .int, default: "2147483647", limit: .atLeast(0),
            .medium, update: .clusterWide,
            "New connections a second. Those beyond it wait to be accepted."),
        .init(
            "max.connections.per.ip", .int, default: "2147483647", limit: .atLeast(0), .medium,
            update: .clusterWide,
            "Connections held at once from one address; 0 only beside overrides."),
        .init(
            "max.connections.per.ip.overrides", .list, default: "", .medium, update: .clusterWide,
            "Other limits for some addresses, as address:count separated by commas."),
        .init(
            "queued.max.request.bytes", .long, default: "-1", .medium,
            """
            Bytes of requests that have come in part. Where it is used up, the next ones are read when \
            those are whole; one that does not go on is given up then. -1: a quarter of memory.max. Not \
            below socket.request.max.bytes.
            """),
        .init(
            "memory.max", .long, default: nil, limit: .atLeast(64 << 20), .medium,
            """
            Bytes of memory for what clients send, what they are sent, and what their groups keep of them. \
            Half of what the machine has, or its container or `ulimit -v` allows, if not set. No request \
            may be longer than three sixteenths of it. Apus' own setting: Kafka has none like it.
            """),
        .init(
            "console.listener", .string, default: nil, .medium,
            """
            Where the console is, as host:port or https://host:port. Started without a file, and with one listener PLAINTEXT on a port other \
            than 0, brokerd takes 127.0.0.1:9080. Empty: none. Apus' own setting.
            """),
        .init(
            "console.write", .boolean, default: "false", .medium,
            "Whether the console may change things. Apus' own setting."),
        .init(
            "console.password", .password, default: nil, .medium,
            "What the console asks for. With an authorizer, users log in instead. Apus' own setting."
        ),
        .init(
            "metrics.listener", .string, default: nil, .medium,
            """
            Where Prometheus finds metrics at /metrics, and others at /healthz whether the broker \
            serves, as host:port; over HTTP, for whoever can connect. With https://host:port it speaks TLS, \
            by the settings ssl.* or listener.name.metrics.ssl.*. Port 0 takes a free port; \
            the log says which. Nothing listens, and nothing is counted, if not set. Apus' own \
            setting: Kafka has none like it.
            """),
    ]
}
