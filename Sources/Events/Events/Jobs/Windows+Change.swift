package import ApusPrimitives

/// Returns what to store for a window. It gets the window's span, and what that replaces: the window's earlier value,
/// or the sessions that become part of it.
package typealias WindowChange = (
    _ span: Range<Int64>, _ replaced: [(span: Range<Int64>, value: Bytes?)]
) throws -> Bytes?

extension JobContext {
    /// Like `add`, for a handler that computes each window's value itself. The earliest window comes first.
    package func change(_ key: Bytes, in windows: JobWindows<Bytes, Bytes>, _ change: WindowChange)
        throws
    {
        let (rules, time) = (windows.base, timestamp)
        let owned = try partition(of: rules.stage)
        let state = owned.state
        let schedule = try schedule(of: rules.name)
        guard try rules.admit(to: schedule, in: owned, self) else { return }
        guard let advance = rules.shape.advance else {
            return try rules.changeSession(of: key, schedule, self, change)
        }
        let size = rules.shape.size
        let first = max(time - size + advance, 0) / advance * advance
        if first + size + rules.grace <= schedule.now { try setAside(in: rules.late, by: schedule) }
        for start in stride(from: first, through: time, by: Int(advance)) {
            guard case let due = start + size + rules.grace, due > schedule.now else { continue }
            let (stateKey, span) = (rules.keys(.window, start, key), start..<start + size)
            let old = try state.get(stateKey)
            try state.set(stateKey, to: change(span, old == nil ? [] : [(span, old)]))
            if old == nil { effects.schedule(stateKey, at: due, in: schedule) }
        }
    }
}
