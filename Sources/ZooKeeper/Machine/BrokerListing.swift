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

    let data: Bytes

    package init(_ listeners: [Listener], rack: String?, since time: Timestamp) {
        let protocols = listeners.map { "\($0.name.quoted):\($0.securityProtocol.quoted)" }
        let endpoints = listeners.map { listener in
            let host = listener.host.contains(":") ? "[\(listener.host)]" : listener.host
            return "\(listener.name)://\(host):\(listener.port)".quoted
        }
        // Old tools know only these two fields, and only plain text.
        let plain = listeners.first { $0.securityProtocol == "PLAINTEXT" }
        let fields: [String?] = [
            #""listener_security_protocol_map":{\#(protocols.joined(separator: ","))}"#,
            #""endpoints":[\#(endpoints.joined(separator: ","))]"#,
            rack.map { #""rack":\#($0.quoted)"# },
            #""jmx_port":-1,"features":{},"host":\#(plain?.host.quoted ?? "null")"#,
            #""timestamp":"\#(time.rawValue)","port":\#(plain.map { Int($0.port) } ?? -1)"#,
            #""version":5"#,
        ]
        data = Bytes("{\(fields.compactMap(\.self).joined(separator: ","))}")
    }

    /// The content of `/controller`.
    static func controller(_ id: BrokerID, since time: Timestamp) -> Bytes {
        Bytes(#"{"version":1,"brokerid":\#(id),"timestamp":"\#(time.rawValue)"}"#)
    }
}
