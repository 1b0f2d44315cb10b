internal import ApusPrimitives

/// One line on a terminal that says how far a long read has come. Used by one task.
final class ScanProgress {
    private let shell: Shell
    private let clock = PosixClock()
    /// nil if nothing is to be shown.
    private var next: MonotonicTime?
    private var isOnScreen = false

    init(_ shell: Shell) { self.shell = shell }

    func begin(isShown: Bool) {
        next = isShown && shell.showsProgress ? clock.monotonic().adding(milliseconds: 1000) : nil
    }

    /// - Parameter total: offsets, of which compaction and transactions may leave fewer records.
    func show(_ topic: String, read: Int, of total: Int64) {
        guard let due = next, case let now = clock.monotonic(), now >= due else { return }
        next = now.adding(milliseconds: 250)
        shell.output.flush()
        let percent = min(Int(Double(read) / Double(max(total, 1)) * 100), 99)
        write(
            "reading \(topic.prefix(40)): \(percent)%, \(Cell.count(Int64(read)).shown(isHuman: true)) records"
        )
        isOnScreen = true
    }

    func clear() { if exchange(&isOnScreen, with: false) { write("") } }

    private func write(_ text: String) {
        shell.errors.write(Bytes("\r\u{1b}[K\(text.printable)"))
        shell.errors.flush()
    }
}
