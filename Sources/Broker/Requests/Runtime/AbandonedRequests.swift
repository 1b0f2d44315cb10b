package import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol
internal import Synchronization

/// Bounds the requests that still wait for something when their connection is closed.
///
/// A connection counts its requests while it is open. Who resets it and comes again would pile them up
/// wherever an answer takes long: at a coordinator, a controller, a frozen replica. So from then on they are
/// counted here, until nothing keeps them any more. Beyond the limit an address that has left some
/// is not served more of the same kind.
///
/// Short and long requests have a limit each: a few long ones shut out no short ones. Callable from any thread.
package final class AbandonedRequests: Sendable {
    /// What a request takes while it waits, beside its content.
    static let overhead = 1 << 10
    /// Bytes of a short request at most, and what an address may leave of a kind whatever others do.
    private static let (short, modest) = (8 << 10, 64 << 10)

    fileprivate struct Kind: Hashable {
        let address: String
        let api: APIKey
        let isLong: Bool

        init(_ api: APIKey, bytes: Int, _ connection: any Connection) {
            (address, self.api, isLong) = (connection.peerAddress, api, bytes > short)
        }
    }

    /// Stands for a request, and lives as long as its `Call`.
    final class Claim: Sendable {
        private let all: AbandonedRequests
        private let api: APIKey
        private let bytes: Int
        private let connection: any Connection
        private let isCounted = Atomic<Bool>(false)

        fileprivate init(
            _ all: AbandonedRequests, _ api: APIKey, bytes: Int, _ connection: any Connection
        ) {
            (self.all, self.api, self.bytes, self.connection) = (all, api, bytes, connection)
        }

        deinit {
            if isCounted.load(ordering: .relaxed) { all.count(-bytes, of: kind) }
        }

        private var kind: Kind { Kind(api, bytes: bytes, connection) }

        /// Has the request counted by its connection, and here once that is closed. From any thread.
        func watch(_ slot: ReplySlot) {
            guard connection.loop.isCurrent else {
                return connection.loop.execute { [self] in watch(slot) }
            }
            if connection.isClosed { return countIfClosed() }
            connection.whenEnding(slot, .keeping(bytes: bytes)) { [self] in countIfClosed() }
        }

        private func countIfClosed() {
            guard connection.isClosed, !isCounted.exchange(true, ordering: .relaxed) else { return }
            all.count(bytes, of: kind)
        }
    }

    private let longMemory: MemoryAllowance
    private let shortMemory: MemoryAllowance
    private let loan: NetworkMemory.Loan
    private let kinds = Guarded<[Kind: Int]>([:])

    /// - Parameter limit: bytes of short requests, and again of long ones.
    package init(limit: Int, loan: NetworkMemory.Loan) {
        longMemory = MemoryAllowance(limit: limit)
        shortMemory = MemoryAllowance(limit: limit)
        self.loan = loan
    }

    /// Returns nil where the request is not to be served.
    ///
    /// - Parameter contentBytes: about what it takes of memory.
    func admit(_ api: APIKey, contentBytes: Int, on connection: any Connection) -> Claim? {
        let bytes = contentBytes + Self.overhead
        if (bytes > Self.short ? longMemory : shortMemory).isUsedUp {
            let kind = Kind(api, bytes: bytes, connection)
            if kinds.withLock({ $0[kind] ?? 0 }) > Self.modest { return nil }
        }
        return Claim(self, api, bytes: bytes, connection)
    }

    private func count(_ bytes: Int, of kind: Kind) {
        (kind.isLong ? longMemory : shortMemory).take(bytes)
        loan.take(bytes)
        kinds.withLock { kinds in
            let sum = kinds[kind, default: 0] + bytes
            kinds[kind] = sum == 0 ? nil : sum
        }
    }
}
