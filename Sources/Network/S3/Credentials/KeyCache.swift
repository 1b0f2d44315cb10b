internal import ApusHTTP
internal import ApusNetworking
internal import ApusPrimitives

/// Keeps a source's key, and renews it when a request finds it due. For the client's loop only.
///
/// A key is due five minutes before it expires, or five minutes after it was read if it does not say. Requests go on
/// with it meanwhile. They wait only if there is none, or it has expired. One fetch runs at a time.
final class KeyCache {
    private static let earlyMilliseconds: Int64 = 5 * 60_000
    /// Between two renewals of a key that still works. A source may hand out the same one again.
    private static let pauseMilliseconds: Int64 = 10_000

    let source: CredentialSource
    private let client: HTTPClient
    private let world: World
    private let scope: Scope
    private var key: AccessKey?
    private var fetchedAt = MonotonicTime(nanoseconds: 0)
    /// nil unless a fetch is running.
    private var waiting: [(Result<AccessKey, S3Error>) -> Void]?

    init(_ source: CredentialSource, client: HTTPClient, world: World, in scope: Scope) {
        self.source = source
        self.client = client
        self.world = world
        self.scope = scope
    }

    /// - Parameter now: by the server's clock, as far as that is known.
    func withKey(at now: Timestamp, _ use: @escaping (Result<AccessKey, S3Error>) -> Void) {
        if case .fixed(let key, _) = source { return use(.success(key)) }
        let left = key?.expiry.map { $0.rawValue &- now.rawValue }
        guard let key, left ?? 1 > 0 else {
            fetch()
            waiting?.append(use)
            return
        }
        let age = scope.loop.now.milliseconds(since: fetchedAt)
        let isDue = left.map { $0 <= Self.earlyMilliseconds } ?? (age >= Self.earlyMilliseconds)
        if isDue, age >= Self.pauseMilliseconds { fetch() }
        use(.success(key))
    }

    /// The server has refused `stale`. Returns whether another key may be had.
    func discard(_ stale: AccessKey) -> Bool {
        if case .fixed = source { return false }
        if key?.id == stale.id { key = nil }
        return true
    }

    private func fetch() {
        guard waiting == nil else { return }
        waiting = []
        let done = scope.callback { [self] (outcome: Result<AccessKey, S3Error>) in
            fetchedAt = scope.loop.now
            switch outcome {
            case .success(let fresh): key = fresh
            case .failure(let error) where key != nil && waiting?.isEmpty == true:
                world.log(.warn, "\(error); the earlier key stays in use")
            case .failure: break
            }
            for use in waiting.take() ?? [] { use(outcome) }
        }
        KeyFetch(source: source, client: client, world: world, done: done).start()
    }
}
