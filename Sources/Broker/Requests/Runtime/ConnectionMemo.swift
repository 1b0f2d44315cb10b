internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// Requests that wait for the ones that were received with them, because doing them together costs less.
protocol DeferredWork: AnyObject {
    /// Carries them out. Called once, on the connection's loop.
    func finish(_ memo: inout ConnectionMemo)
}

/// Requests that wait for something while their connection is still read, so that similar ones can join them.
protocol WaitingRequests: AnyObject {
    var isWaiting: Bool { get }
    /// Mutes the connection, and runs `request` after those that wait, unless the connection is closed by then.
    ///
    /// - Parameter bytes: what `request` keeps of memory.
    /// - Precondition: `isWaiting`.
    func holdBack(bytes: Int, _ request: @escaping () -> Void)
}

/// What one connection remembers between requests, because a client asks much the same each time. Used on the
/// connection's loop only.
///
/// Invariants:
/// - It only saves work. With a new memo a request gets the same response, unless earlier ones are `waiting`.
/// - It remembers permissions, never denials, and only until the metadata or the principal changes.
/// - It is small, and keeps no metadata, partition or frame alive, except in `deferred` and `waiting`.
/// - `deferred` is set only while the connection has more input, and is finished before any other request begins.
struct ConnectionMemo {
    /// A topic by its name or its id, as a request gives it.
    private struct Topic {
        let name: String
        let id: UUID128
    }

    /// The metadata that permissions follow from.
    struct Basis: Equatable {
        private let provenance: MetadataImage.Provenance
        private let rules: UInt64

        init(_ image: borrowing MetadataImage) {
            provenance = image.provenance
            rules = image.accessRules.digest
        }
    }

    private static let mostTopics = 16
    private static let roomBytes = 512
    /// In bytes. No topic has a longer name.
    static let longestName = 255

    private var principal = Principal.anonymous
    private var clientID: String?
    /// The last client id as it was sent, with its length.
    private var clientIDField = Bytes.empty
    /// What is left of the memory for short responses.
    private var room = Bytes.empty
    private var basis: Basis?
    private var writableTopics: [Topic] = []
    private var writableTransactionalID: String?

    /// Of the principal and the client id.
    private(set) var quotas: Throttles.Client?
    /// Of the principal and the client id. It may be retired.
    var client: ClientMeter?
    var hasCountedConnection = false
    /// False before a login: such requests are not counted for any client.
    var knowsPrincipal = true
    var topicName = RecentText()
    var deferred: (any DeferredWork)?
    /// Nothing is deferred before this time.
    var defersFrom = MonotonicTime(nanoseconds: .min)

    var waiting: (any WaitingRequests)?
    /// Whether the connection's next request gets this memo too. Otherwise a request that waits must mute the connection.
    let isKept: Bool

    init(isKept: Bool = false) { self.isKept = isKept }

    @inline(__always) mutating func finishDeferred() {
        if deferred != nil { deferred.take()?.finish(&self) }
    }

    /// Finishes what is deferred. Returns the requests that a new one still must not overtake.
    @inline(__always) mutating func finishEarlier() -> (any WaitingRequests)? {
        finishDeferred()
        return waiting?.isWaiting == true ? waiting : nil
    }

    /// Reads the rest of a request's header, and forgets what held for another principal or client id.
    /// The request is counted for its client.
    ///
    /// - Parameter countNew: counts it if `client` cannot, and returns the id of the meter.
    @inline(__always) mutating func readHead(
        _ key: APIKey, _ version: Int16, from reader: inout ByteReader, of sender: Principal,
        countNew: (String?, inout Self) -> Int = { _, _ in RequestHead.noMeter }
    ) throws(DecodeError) -> RequestHead {
        if sender != principal { (principal, basis, quotas, client) = (sender, nil, nil, nil) }
        let (start, layout) = (reader.position, key.requestHeaderVersion(version))
        let field = start + 4..<start + 4 + clientIDField.count
        let end = field.upperBound + (layout >= 2 ? 1 : 0)
        // The usual header has the client id of the last one, and no tagged fields.
        guard layout >= 1, !field.isEmpty, end <= reader.bytes.count,
            layout == 1 || reader.bytes[field.upperBound] == 0,
            reader.bytes.slice(field) == clientIDField
        else {
            var head = try readNewHead(key, version, from: &reader)
            head.meterID = countNew(head.clientID, &self)
            return head
        }
        try reader.skip(end - start)
        var meterID = client?.countRequest(bytes: reader.bytes.count) ?? RequestHead.noMeter
        if meterID == RequestHead.noMeter { meterID = countNew(clientID, &self) }
        return RequestHead(
            apiKey: key, version: version,
            correlationID: reader.bytes.load(at: start, as: Int32.self), clientID: clientID,
            principal: sender, meterID: meterID)
    }

    @inline(never) private mutating func readNewHead(
        _ key: APIKey, _ version: Int16, from reader: inout ByteReader
    ) throws(DecodeError) -> RequestHead {
        let start = reader.position + 4
        let header = try RequestHeader(key, version, restFrom: &reader)
        let length = header.clientId?.utf8.count ?? 0
        (clientID, clientIDField, quotas, client) = (nil, .empty, nil, nil)
        if key.requestHeaderVersion(version) >= 1, length <= Self.longestName {
            clientID = header.clientId
            clientIDField = reader.bytes.slice(start..<start + 2 + length).detached
        }
        return RequestHead(header, of: principal)
    }

    /// Keeps the quotas of the last request's client, if its client id is kept.
    mutating func keep(_ client: Throttles.Client) { if !clientIDField.isEmpty { quotas = client } }

    /// Memory for a response that nobody else writes to. Short responses share one allocation.
    @inline(__always) mutating func memory(bytes count: Int) -> Bytes {
        if count > Self.roomBytes / 2 { return ByteStorage(capacity: count).bytes(0..<count) }
        if count > room.count {
            room = ByteStorage(capacity: Self.roomBytes).bytes(0..<Self.roomBytes)
        }
        defer { room = room.slice(count..<room.count) }
        return room.slice(0..<count)
    }

    /// Whether the client is known to have Write on the topic.
    func mayWrite(topic name: String, _ id: UUID128, by basis: Basis) -> Bool {
        self.basis == basis
            && writableTopics.contains { $0.id == id && $0.name.exact == name.exact }
    }

    /// Whether the client is known to have Write on the transactional id.
    func mayWrite(transactionalID id: String, by basis: Basis) -> Bool {
        self.basis == basis && writableTransactionalID?.exact == id.exact
    }

    mutating func allowWrite(topic name: String, _ id: UUID128, by basis: Basis) {
        if name.utf8.count > Self.longestName || mayWrite(topic: name, id, by: basis) { return }
        adopt(basis)
        if writableTopics.count == Self.mostTopics { writableTopics.removeFirst() }
        writableTopics.append(Topic(name: name, id: id))
    }

    mutating func allowWrite(transactionalID id: String, by basis: Basis) {
        if id.utf8.count > Self.longestName { return }
        adopt(basis)
        writableTransactionalID = id
    }

    private mutating func adopt(_ new: Basis) {
        if basis != new { (basis, writableTopics, writableTransactionalID) = (new, [], nil) }
    }
}

/// Makes a string of the same bytes only once in a row.
struct RecentText {
    private var bytes = Bytes.empty
    private var text = ""

    /// - Parameter utf8: valid UTF-8.
    mutating func text(of utf8: Bytes) -> String {
        if utf8 == bytes { return text }
        let new = utf8.text ?? ""
        if utf8.count <= ConnectionMemo.longestName { (bytes, text) = (utf8.detached, new) }
        return new
    }
}
