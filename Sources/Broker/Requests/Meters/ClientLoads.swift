internal import ApusNetworking
internal import ApusPrimitives

/// Who causes a broker's load: a ledger for each event loop, which are read only when somebody asks.
package final class ClientLoads: Sendable {
    /// In the order of the loops.
    let ledgers: [LoopBound<ClientLedger>]
    /// As of the last `report`.
    package let totals: PrincipalTotals

    init(loops: [any EventLoop], clock: any Clock) {
        let (totals, now) = (PrincipalTotals(), clock.monotonic())
        self.totals = totals
        ledgers = loops.map { LoopBound(ClientLedger(on: $0, since: now, totals: totals), on: $0) }
    }

    /// Brings the totals up to date, and calls `done` on some loop.
    package func report(_ done: @escaping @Sendable () -> Void) {
        visit(ledgers[...], [], { $0.report() }, done: { (_: [Void]) in done() })
    }

    /// Calls `done` on some loop. A client has a reading for each loop that it uses.
    func read(_ done: @escaping @Sendable ([[ClientReading]], _ windowMilliseconds: Int64) -> Void)
    {
        visit(
            ledgers[...], [],
            { (readings: $0.readings(), window: $0.loop.now.nanoseconds - $0.windowStart) },
            done: { done($0.map(\.readings), ($0.map(\.window).max() ?? 0) / 1_000_000) })
    }

    private func visit<Part: Sendable>(
        _ rest: ArraySlice<LoopBound<ClientLedger>>, _ parts: [Part],
        _ read: @escaping @Sendable (ClientLedger) -> Part,
        done: @escaping @Sendable ([Part]) -> Void
    ) {
        guard let ledger = rest.first else { return done(parts) }
        ledger.execute { [self] ledger in
            visit(rest.dropFirst(), parts + [read(ledger)], read, done: done)
        }
    }
}
