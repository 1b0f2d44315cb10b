internal import ApusJSONText
package import ApusPrimitives

/// The content of `/brokers/ids/ID`, as Kafka writes it in version 5. Only tools and health checks read it.
package struct BrokerListing: Sendable, Equatable {
    package struct Listener: Sendable, Equatable {
        let name: String
        let host: String
        let port: UInt16
        let securityProtocol: String

        package init(name: String, host: String, port: UInt16, securityProtocol: String) {
            (self.name, self.host, self.port) = (name, host, port)
            self.securityProtocol = securityProtocol
        }
    }

    package let data: Bytes

    package init(_ listeners: [Listener], rack: String?, since time: Timestamp) {
        let protocols = listeners.map { ($0.name, JSONValue.string($0.securityProtocol)) }
        let endpoints = listeners.map { listener in
            let host = listener.host.contains(":") ? "[\(listener.host)]" : listener.host
            return JSONValue.string("\(listener.name)://\(host):\(listener.port)")
        }
        // Old tools know only `host` and `port`, and only plain text.
        let plain = listeners.first { $0.securityProtocol == "PLAINTEXT" }
        var writer = JSONWriter(escaping: .ascii)
        writer.object { writer in
            writer.member("listener_security_protocol_map", .object(JSONMembers(protocols)))
            writer.member("endpoints", .array(endpoints))
            if let rack { writer.member("rack", rack) }
            writer.member("jmx_port", -1)
            writer.member("features", .object(JSONMembers()))
            writer.member("host", plain?.host)
            writer.member("timestamp", String(time.rawValue))
            writer.member("port", plain.map { Int($0.port) } ?? -1)
            writer.member("version", 5)
        }
        data = writer.finish()
    }

    /// The content of `/controller`.
    static func controller(_ id: BrokerID, since time: Timestamp) -> Bytes {
        let entry: JSONValue = [
            "version": 1, "brokerid": .integer(id.rawValue),
            "timestamp": .string(String(time.rawValue)),
        ]
        return entry.bytes()
    }
}
