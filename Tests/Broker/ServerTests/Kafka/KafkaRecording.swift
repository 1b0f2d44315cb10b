import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Foundation
import Testing

/// What the nodes of a cluster of Kafka 4.0 said to each other, as it went over the wire.
struct KafkaRecording {
    static let clusterID = "MkU3OEVBNTcwNTJENDM2Qk"

    static let directory = fixture("golden/kafka-cluster")

    /// A request to a controller, and its answer.
    struct Exchange: CustomStringConvertible {
        /// Milliseconds since the recording began.
        let time: Int
        let key: APIKey
        let version: Int16
        /// Without headers.
        let request: Bytes
        let response: Bytes

        var description: String { "\(key) at \(time) ms" }

        func request<Request: RequestMessage>(as _: Request.Type) throws -> Request {
            try Request(request, version: version)
        }
        func response<Response: ResponseMessage>(as _: Response.Type) throws -> Response {
            try Response(response, version: version)
        }
    }

    /// In the order of time.
    let exchanges: [Exchange]

    static let all = Result { try KafkaRecording() }

    private init() throws {
        let lines = try PosixFileSystem().readAll("\(Self.directory)/frames.jsonl", limit: 1 << 20)
        exchanges = try (lines.text ?? "").split(separator: "\n").compactMap { line in
            try Self.exchange(Data(line.utf8))
        }
    }

    /// nil for what went to a broker, or had no answer.
    private static func exchange(_ line: Data) throws -> Exchange? {
        let object = try #require(try JSONSerialization.jsonObject(with: line) as? [String: Any])
        let text = { (name: String) in object[name] as? String ?? "" }
        let number = { (name: String) in object[name] as? Int ?? -1 }
        guard text("to").hasPrefix("controller"), !text("response").isEmpty else { return nil }
        let (key, version) = (APIKey(rawValue: Int16(number("key"))), Int16(number("version")))
        var reader = ByteReader(bytes(hex: text("request")))
        _ = try RequestHeader(from: &reader)
        let request = try reader.readBytes(count: reader.remaining)
        reader = ByteReader(bytes(hex: text("response")))
        _ = try ResponseHeader(from: &reader, apiKey: key, apiVersion: version)
        return Exchange(
            time: number("ms"), key: key, version: version, request: request,
            response: try reader.readBytes(count: reader.remaining))
    }

    private static func bytes(hex: String) -> Bytes {
        let digits = hex.utf8.map { UInt8($0 < 97 ? $0 - 48 : $0 - 87) }
        return Bytes(
            stride(from: 0, to: digits.count, by: 2).map { digits[$0] << 4 | digits[$0 + 1] })
    }

    /// The first request of that kind from `time` on.
    func first<Request: RequestMessage>(
        _: Request.Type, from time: Int = 0, where isMeant: (Request) -> Bool = { _ in true }
    ) throws -> (exchange: Exchange, request: Request) {
        for exchange in exchanges where exchange.key == Request.apiKey && exchange.time >= time {
            let request = try exchange.request(as: Request.self)
            if isMeant(request) { return (exchange, request) }
        }
        throw FixtureError("no \(Request.apiKey) was recorded after \(time) ms")
    }
}
