internal import ApusConnectData
internal import ApusEvents
internal import ApusObjectStorage
internal import ApusPrimitives

/// An `ObjectStore` for tasks. Its errors are `ConnectError`s. Callable from any task.
struct Bucket: Sendable {
    private static let mostNames = 100
    private static let mostListed = 10_000
    /// The store gives up after 30 s of silence. A server that trickles gets this long, and more for a large object.
    private static let deadlineMilliseconds = 45_000
    private static let leastBytesPerMillisecond = 16

    let store: any ObjectStore
    /// It times the calls. Without it they have no deadline.
    var runtime: EventRuntime?
    /// Fails the calls that are under way, and later ones.
    var close: @Sendable () -> Void = {}
    /// Why a deadline has closed the store.
    let expiry = Watched<ConnectError?>(nil)

    func put(_ key: String, _ data: ObjectData) async throws {
        guard try await call(bytes: data.count, { store.put(key, data, then: $0) }) != nil else {
            throw ConnectError(.failure, "\(store.location) has no place for \(key)")
        }
    }

    /// The first bytes of an object, or nil if there is none.
    func get(_ key: String, limit: Int) async throws -> Bytes? {
        try await call(bytes: limit) { store.get(key, range: 0..<limit, then: $0) }?.bytes
    }

    func delete(_ key: String) async throws { _ = try await call { store.delete(key, then: $0) } }

    /// The keys in a folder that has few, in order.
    func keys(in folder: String) async throws -> [String] {
        let keys: [String]? = try await call { then in
            store.reduce(
                prefix: folder, into: [String](),
                { if $0.count <= Self.mostListed { $0.append($1.key) } }, then: then)
        }
        guard keys?.count ?? 0 <= Self.mostListed else {
            throw ConnectError(.failure, "\(folder) has objects of others; move them away")
        }
        return (keys ?? []).sortedByBytes()
    }

    /// Stores the data unless it is there already. A name that has other bytes is left alone, and a number is added to it.
    ///
    /// - Returns: the key that has the data.
    func create(_ stem: String, _ suffix: String, _ data: ObjectData) async throws -> String {
        for number in 1...Self.mostNames {
            let key = stem + (number == 1 ? "" : "+\(number)") + suffix
            guard let found = try await get(key, limit: data.count + 1) else {
                try await put(key, data)
                return key
            }
            if found == data.bytes { return key }
        }
        throw ConnectError(
            .failure,
            "\(stem + suffix) and its numbered names all have other records; set another topics.dir"
        )
    }

    /// Returns nil for a missing object.
    private func call<Value: Sendable>(
        bytes: Int = 0,
        _ start: (@escaping @Sendable (Result<Value, ObjectStoreError>) -> Void) -> Void
    ) async throws -> Value? {
        let limit = Self.deadlineMilliseconds + bytes / Self.leastBytesPerMillisecond
        let timer = runtime?.task { [self] in
            try await runtime?.sleep(milliseconds: Int64(limit))
            let problem = "\(store.location) has not completed a request within \(limit / 1000) s"
            expiry.update { $0 = $0 ?? ConnectError(.outage, problem) }
            close()
        }
        defer { timer?.cancel() }
        let outcome = await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                start { continuation.resume(returning: $0) }
            }
        } onCancel: {
            close()
        }
        try Task.checkCancellation()
        if let expired = expiry.value { throw expired }
        switch outcome {
        case .success(let value): return value
        case .failure(let error) where error.kind == .missing: return nil
        case .failure(let error):
            throw ConnectError(error.kind == .unavailable ? .outage : .failure, error.description)
        }
    }
}

extension Array where Element: Sendable {
    /// Maps a few elements at a time, because each waits for a server. The results are in any order.
    func mapConcurrently<Value: Sendable>(
        _ transform: @escaping @Sendable (Element) async throws -> Value
    ) async throws -> [Value] {
        try await withThrowingTaskGroup(of: Value.self) { group in
            var values: [Value] = []
            for (index, element) in enumerated() {
                if index >= 8, let value = try await group.next() { values.append(value) }
                group.addTask { try await transform(element) }
            }
            for try await value in group { values.append(value) }
            return values
        }
    }
}
