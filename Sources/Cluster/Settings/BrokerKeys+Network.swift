internal import ApusPrimitives
internal import ApusSecurity

/// Settings of listeners and connections.
extension ConfigurationKey {
    static let networkKeys: [ConfigurationKey] = [
        .init(
            "listeners", .list, default: "PLAINTEXT://127.0.0.1:9092", .high,
            """
            Where to listen, as NAME://host:port separated by commas. An empty host or 0.0.0.0 \
            means all addresses, and port 0 picks a free port. Put IPv6 addresses in brackets.
            """),
        .init(
            "advertised.listeners", .list, default: nil, .high,
            """
            The addresses that clients are told to connect to, as NAME://host:port. A listener \
            that is not listed here is advertised unchanged, or under this machine's name if it \
            has no host.
            """),
        .init(
            "listener.security.protocol.map", .list, default: "PLAINTEXT:PLAINTEXT", .low,
            """
            The security protocol of each listener, as NAME:PROTOCOL: PLAINTEXT, SSL, \
            SASL_PLAINTEXT or SASL_SSL. By default a listener named after a protocol uses that \
            protocol, and controller listeners use PLAINTEXT.
            """),
        .init(
            "inter.broker.listener.name", .string, default: nil, .medium,
            "The listener that brokers use to reach each other. Defaults to PLAINTEXT, or else the first listener."
        ),
        .init(
            "security.inter.broker.protocol", .string, default: nil,
            limit: .oneOf(SecurityProtocol.allCases.map(\.name)),
            .medium,
            "An older alternative to inter.broker.listener.name. Set only one of them."),
        .init(
            "num.network.threads", .int, default: nil, limit: .between(1, 1024), .high,
            update: .clusterWide, effect: .onlyFromFile,
            "The number of event loops that serve connections; one per processor by default."),
        .init(
            "internal.network.turn.ms", .int, default: nil, limit: .between(1, 60_000), .low,
            isInternal: true,
            "For measurements: how long the requests of one connection may keep others waiting."),
        .init(
            "socket.send.buffer.bytes", .int, default: "-1", limit: .atLeast(-1), .high,
            "The socket send buffer of each connection; -1 lets the kernel decide."),
        .init(
            "socket.receive.buffer.bytes", .int, default: "-1", limit: .atLeast(-1), .high,
            "The socket receive buffer of each connection; -1 lets the kernel decide."),
        .init(
            "socket.request.max.bytes", .int, default: "104857600", limit: .atLeast(1), .high,
            """
            The maximum request size; a connection that announces a larger request is closed. It \
            also limits the decompressed size of a request's batches.
            """),
        .init(
            "socket.listen.backlog.size", .int, default: "2147483647", limit: .atLeast(1), .medium,
            """
            Connections that may wait to be accepted. The kernel's own limit applies too, which is \
            net.core.somaxconn on Linux.
            """),
        .init(
            "connections.max.idle.ms", .long, default: "600000", .medium,
            "Milliseconds after which an idle connection is closed; negative for never."),
        .init(
            "max.connections", .int, default: "2147483647", limit: .atLeast(0), .medium,
            update: .clusterWide,
            """
            The maximum number of connections. Lowering it does not close open ones. Connections \
            to a separate inter-broker listener (inter.broker.listener.name) are counted, but \
            never refused. With a listener's prefix it is a further limit, for that listener.
            """),
        .init(
            "max.connection.creation.rate", .int, default: "2147483647", limit: .atLeast(0),
            .medium, update: .clusterWide,
            "The maximum number of new connections per second. Further ones wait to be accepted."),
        .init(
            "max.connections.per.ip", .int, default: "2147483647", limit: .atLeast(0), .medium,
            update: .clusterWide,
            "The maximum number of connections from one address. 0 is allowed only with overrides."),
        .init(
            "max.connections.per.ip.overrides", .list, default: "", .medium, update: .clusterWide,
            "Limits for specific addresses, as address:count separated by commas."),
        .init(
            "queued.max.request.bytes", .long, default: "-1", .medium,
            """
            Bytes of memory for partly received requests. When it is used up, further requests \
            wait until those are complete, and a stalled request is dropped. -1 means a quarter of \
            memory.max. Must be at least socket.request.max.bytes.
            """),
        .init(
            "memory.max", .long, default: nil, limit: .atLeast(64 << 20), .medium,
            """
            Bytes of memory for requests, responses and group state. Defaults to half of what the \
            machine, its container or `ulimit -v` allows. One request may use at most three \
            sixteenths of it. Apus only.
            """),
        .init(
            "console.listener", .string, default: nil, .medium,
            """
            The console's address, as host:port or https://host:port; empty turns it off. Defaults \
            to 127.0.0.1:9080 if brokerd starts without a properties file and has a single \
            PLAINTEXT listener on a port other than 0. Apus only.
            """),
        .init(
            "console.write", .boolean, default: "false", .medium,
            "Whether the console may make changes. Apus only."),
        .init(
            "console.password", .password, default: nil, .medium,
            "The console's password. With an authorizer, users log in with their own credentials instead. Apus only."
        ),
        .init(
            "console.schema.registry.url", .string, default: nil, .medium,
            """
            The address of gatewayd's schema registry, as http[s]://host:port. The console has it \
            decode the Avro, Protobuf and JSON Schema records that it shows. Apus only.
            """),
        .init(
            "console.schema.registry.ssl.truststore.location", .string, default: nil, .low,
            """
            A file with the authorities that the console trusts for an https registry. Defaults to \
            the system's. Apus only.
            """),
        .init(
            "console.sql.url", .string, default: nil, .medium,
            """
            The address of one of gatewayd's sql.listeners, as http[s]://host:port. It runs the \
            statements of the console's Query view. Apus only.
            """),
        .init(
            "console.sql.ssl.truststore.location", .string, default: nil, .low,
            """
            A file with the authorities that the console trusts for an https console.sql.url. \
            Defaults to the system's. Apus only.
            """),
        .init(
            "metrics.listener", .string, default: nil, .medium,
            """
            The address of /metrics (for Prometheus) and the health checks, as host:port. It serves HTTP \
            without authentication; https://host:port uses TLS with the settings ssl.* or \
            listener.name.metrics.ssl.*. Port 0 picks a free port, which is logged. If not set, no \
            metrics are collected. Apus only.
            """),
    ]
}
