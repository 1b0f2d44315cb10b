internal import ApusPrimitives
internal import ApusRequests
internal import LogCore

/// Carries out a program's appends to each partition in the order of their starts. Otherwise a small one would pass
/// a large one, which a background thread checks. Their waits for replicas and disks still overlap.
final class CallOrder: Sendable {
    private typealias Line = Turns<String, @Sendable () -> Void>

    private let line = Guarded(Line())

    /// - Parameters:
    ///   - partition: nil for a call that needs no order.
    ///   - prepare: gets what the call has to call once it is carried out.
    func call(in partition: String?, _ prepare: ((@Sendable () -> Void)?) -> LocalCall) -> LocalCall
    {
        guard let partition else { return prepare(nil) }
        let turn = Guarded<Line.ID>(0)
        let call = prepare { [self] in
            let id = turn.withLock { $0 }
            for start in line.withLock({ $0.end(id) }) { start() }
        }
        let start: @Sendable () -> Void = { [self] in
            let id = line.withLock { $0.take(in: [partition]) }
            turn.withLock { $0 = id }
            line.withLock { $0.begin(id, with: call.start) }?()
        }
        return LocalCall(start: start) { [self] in
            let id = turn.withLock { $0 }
            line.withLock { _ = $0.withdraw(id) }
            call.cancel()
        }
    }
}
