internal import ApusArchive
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol

/// Work on many partitions or objects. On the scope's loop.
extension Scope {
    /// Runs `work` for each item, `width` at a time. Each calls its second argument once, on the loop. After the
    /// first refusal no item is begun, and `done` gets it when the others have finished.
    func forEach<Item>(
        _ items: [Item], width: Int = 8,
        _ work: @escaping (Item, _ finish: @escaping (Refusal?) -> Void) -> Void,
        then done: @escaping (Refusal?) -> Void
    ) {
        var (rest, lanes) = (items[...], width)
        var failure: Refusal?
        func goOn() {
            guard failure == nil, let item = rest.popFirst() else {
                lanes -= 1
                if lanes == 0 { done(failure) }
                return
            }
            work(item) { refusal in
                failure = failure ?? refusal
                // Work that finishes at once must not deepen the stack.
                self.schedule(after: 0, goOn)
            }
        }
        for _ in 0..<width { goOn() }
    }

    /// A completion that goes on with the value, or hands the error to `fail`.
    func completion<Value: Sendable>(
        failing fail: @escaping (Refusal) -> Void, _ body: @escaping (Value) -> Void
    ) -> ArchiveCompletion<Value> {
        callback { (result: Result<Value, ArchiveError>) in
            switch result {
            case .success(let value): body(value)
            case .failure(let error): fail(Refusal(error))
            }
        }
    }
}

extension Refusal {
    init(_ error: ArchiveError) { self.init(.kafkaStorageError, "\(error)") }
}
