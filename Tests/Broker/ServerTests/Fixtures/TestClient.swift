import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Glibc

/// A blocking connection to a broker, one request at a time or several before the first answer.
final class TestClient {
    private var socket: CInt
    private var nextCorrelation: Int32 = 1
    var clientID = "test"

    init(port: UInt16) throws {
        socket = Glibc.socket(AF_INET, CInt(SOCK_STREAM.rawValue), 0)
        guard socket >= 0 else { throw FixtureError("socket: \(errno)") }
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = port.bigEndian
        address.sin_addr.s_addr = UInt32(0x7f00_0001).bigEndian
        let status = unsafe withUnsafePointer(to: &address) {
            unsafe $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                unsafe Glibc.connect(socket, $0, socklen_t(MemoryLayout<sockaddr_in>.size))
            }
        }
        guard status == 0 else { throw FixtureError("connect to \(port): \(errno)") }
        // A broker that does not answer fails the test instead of stopping it.
        var limit = timeval(tv_sec: HangDeadline.seconds, tv_usec: 0)
        unsafe setsockopt(
            socket, SOL_SOCKET, SO_RCVTIMEO, &limit, socklen_t(MemoryLayout<timeval>.size))
    }

    deinit { if socket >= 0 { close(socket) } }

    /// Sends a request and reads its response.
    func call<Request: RequestMessage>(
        _ request: Request, version: Int16? = nil
    ) throws -> Request.Response {
        let version = version ?? Request.versions.upperBound
        let correlation = try send(request, version: version)
        return try receive(Request.self, version: version, correlation: correlation)
    }

    @discardableResult
    func send<Request: RequestMessage>(_ request: Request, version: Int16) throws -> Int32 {
        let (bytes, correlation) = frame(request, version: version)
        try send(raw: bytes)
        return correlation
    }

    /// The next request, with its length.
    func frame<Request: RequestMessage>(
        _ request: Request, version: Int16
    ) -> (bytes: Bytes, correlation: Int32) {
        let correlation = nextCorrelation
        nextCorrelation += 1
        var writer = ByteWriter()
        writer.write(0 as Int32)
        RequestHeader(
            apiKey: Request.apiKey, apiVersion: version, correlationId: correlation,
            clientId: clientID
        ).encode(into: &writer)
        request.encode(into: &writer, version: version)
        writer.patch(Int32(writer.totalCount - 4), at: 0)
        return (writer.finish(), correlation)
    }

    func receive<Request: RequestMessage>(
        _: Request.Type, version: Int16, correlation: Int32
    ) throws -> Request.Response {
        var reader = ByteReader(try receiveFrame())
        let header = try ResponseHeader(
            from: &reader, apiKey: Request.apiKey, apiVersion: version)
        guard header.correlationId == correlation else {
            throw FixtureError("answer to \(header.correlationId), \(correlation) expected")
        }
        let response = try Request.Response(from: &reader, version: version)
        try reader.expectEnd()
        return response
    }

    func send(frame: Bytes) throws {
        var writer = ByteWriter()
        writer.write(Int32(frame.count))
        writer.write(raw: frame)
        try send(raw: writer.finish())
    }

    func send(raw bytes: Bytes) throws {
        var sent = 0
        while sent < bytes.count {
            let count = unsafe bytes.withUnsafeBytes { memory in
                unsafe Glibc.send(
                    socket, memory.baseAddress.map { unsafe $0 + sent }, memory.count - sent,
                    CInt(MSG_NOSIGNAL))
            }
            guard count > 0 else { throw FixtureError("send: \(errno)") }
            sent += count
        }
    }

    /// One frame without its length; throws when the broker closes the connection.
    func receiveFrame() throws -> Bytes {
        let length = Int(try receive(count: 4).load(at: 0, as: Int32.self))
        return try receive(count: length)
    }

    /// Whether there is something to receive now.
    var hasAnswer: Bool {
        var entry = pollfd(fd: socket, events: Int16(POLLIN), revents: 0)
        return unsafe poll(&entry, 1, 0) > 0
    }

    /// Sends no more; answers can still come.
    func endSending() { shutdown(socket, CInt(SHUT_WR)) }

    /// Ends the connection so that the broker hears of it at once, whatever it has not read yet.
    func reset() {
        var linger = linger(l_onoff: 1, l_linger: 0)
        unsafe setsockopt(
            socket, SOL_SOCKET, SO_LINGER, &linger, socklen_t(MemoryLayout<linger>.size))
        close(socket)
        socket = -1
    }

    /// Whether the broker has closed the connection; waits for either.
    func isClosedByPeer() -> Bool {
        var byte: UInt8 = 0
        return unsafe recv(socket, &byte, 1, 0) <= 0
    }

    func receive(count: Int) throws -> Bytes {
        let storage = ByteStorage(capacity: count)
        var got = 0
        while got < count {
            let part = unsafe recv(
                socket, storage.unsafeMutable.baseAddress.map { unsafe $0 + got }, count - got, 0)
            guard part > 0 else {
                throw FixtureError("connection closed, or silent for \(HangDeadline.seconds) s")
            }
            got += part
        }
        return storage.bytes(0..<count)
    }
}

extension TestClient {
    /// Sets settings of a resource, given by its type's number and its name; nil takes one away.
    func alter(
        _ resource: (type: Int8, name: String), _ settings: [(String, String?)]
    ) throws -> (code: ErrorCode?, message: String?) {
        var altered = IncrementalAlterConfigsRequest.AlterConfigsResource()
        (altered.resourceType, altered.resourceName) = resource
        altered.configs = settings.map { name, value in
            var config = IncrementalAlterConfigsRequest.AlterableConfig()
            (config.name, config.value) = (name, value)
            config.configOperation = value == nil ? 1 : 0
            return config
        }
        var request = IncrementalAlterConfigsRequest()
        request.resources = [altered]
        let answer = try call(request).responses[0]
        return (ErrorCode(rawValue: answer.errorCode), answer.errorMessage)
    }
}
