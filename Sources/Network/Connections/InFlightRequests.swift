public import ApusPrimitives
package import ApusWireProtocol

/// The requests of one connection that were sent and await their responses, the oldest first.
///
/// Kafka responds in the order of the requests, so a response can only belong to the oldest.
public struct InFlightRequests<Request> {
    @usableFromInline var queue = Queue<(correlationID: Int32, request: Request)>()

    @inlinable public init() {}

    @inlinable public var count: Int { queue.count }
    @inlinable public var isEmpty: Bool { queue.isEmpty }

    @inlinable public mutating func append(_ request: Request, correlationID: Int32) {
        queue.append((correlationID, request))
    }

    /// Removes the request that a frame responds to. If there is none, the connection must end.
    @inlinable public mutating func remove(answeredBy frame: Bytes) -> Request? {
        guard frame.count >= 4, queue.first?.correlationID == frame.load(at: 0, as: Int32.self)
        else { return nil }
        return removeOldest()
    }

    /// For failing the requests of a connection that has ended.
    @inlinable public mutating func removeOldest() -> Request? { queue.popFirst()?.request }
}

extension ByteReader {
    /// Reads a response's header, and stands at its body.
    package init(bodyOf frame: Bytes, respondingTo api: APIKey, version: Int16) throws(DecodeError)
    {
        self.init(frame)
        _ = try ResponseHeader(from: &self, apiKey: api, apiVersion: version)
    }
}
