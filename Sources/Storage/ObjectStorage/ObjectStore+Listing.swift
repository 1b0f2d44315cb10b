internal import ApusPrimitives

/// Work on all pages of a listing.
extension ObjectStore {
    /// Folds the objects under `prefix` into a value. It holds one page in memory at a time.
    package func reduce<Value: Sendable>(
        prefix: String, into initial: Value,
        _ add: @escaping @Sendable (inout Value, ObjectPage.Entry) -> Void,
        then: @escaping Completion<Value>
    ) {
        let state = Locked((value: initial, token: String?.none))
        Repetition.run { again in
            let token = state.withLock { $0.token }
            list(prefix: prefix, isShallow: false, after: token) { result in
                switch result.flatMap({ advancing($0, from: token) }) {
                case .failure(let error): then(.failure(error))
                case .success(let page):
                    let value = state.withLock { state -> Value? in
                        for entry in page.entries { add(&state.value, entry) }
                        state.token = page.next
                        return page.next == nil ? .some(state.value) : .none
                    }
                    if let value { then(.success(value)) } else { again() }
                }
            }
        }
    }

    /// Deletes the objects under `prefix` whose keys satisfy `isGarbage`, one at a time, and returns
    /// their number. It stops at the first error. `isGarbage` is asked right before each deletion.
    package func delete(
        prefix: String, where isGarbage: @escaping @Sendable (String) -> Bool,
        then: @escaping Completion<Int>
    ) {
        let state = Locked(Deletion())
        Repetition.run { again in
            let (key, progress) = state.withLock { ($0.keys.popLast(), $0.progress) }
            if let key {
                guard isGarbage(key) else { return again() }
                return delete(key) { result in
                    if case .failure(let error) = result { return then(.failure(error)) }
                    state.withLock { $0.progress.count += 1 }
                    again()
                }
            }
            if progress.isListed { return then(.success(progress.count)) }
            list(prefix: prefix, isShallow: false, after: progress.token) { result in
                switch result.flatMap({ advancing($0, from: progress.token) }) {
                case .failure(let error): then(.failure(error))
                case .success(let page):
                    let keys = page.entries.map(\.key).filter { $0.exact.hasPrefix(prefix) }
                    state.withLock { state in
                        state.keys = keys.reversed()
                        state.progress.token = page.next
                        state.progress.isListed = page.next == nil
                    }
                    again()
                }
            }
        }
    }

    private func advancing(_ page: ObjectPage, from token: String?)
        -> Result<ObjectPage, ObjectStoreError>
    {
        guard let token, page.next == token else { return .success(page) }
        return .failure(ObjectStoreError(.unavailable, "\(location) lists the same page again"))
    }
}

private struct Deletion: Sendable {
    var keys: [String] = []
    var progress: (count: Int, token: String?, isListed: Bool) = (0, nil, false)
}
