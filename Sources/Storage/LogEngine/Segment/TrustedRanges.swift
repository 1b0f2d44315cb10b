package import ApusPrimitives

/// The bytes of a segment that may be sent without a check: those that this process wrote or checked
/// in the last ten minutes, while they stay in the page cache and nobody else modifies the file.
///
/// Inputs: appends, checks, truncation, and probes of the file, which the sender makes. To forget a range
/// is always safe: it only costs a check.
///
/// Invariant: every range ends at a batch boundary. Bound: 32 ranges.
struct TrustedRanges: Sendable {
    private struct Entry: Sendable {
        var range: Range<Int>
        let since: Timestamp
        var isChecked = false
    }
    /// Everything from `position` on was appended at `time` or later.
    private struct Mark: Sendable {
        var position = Int.max
        var time = Timestamp.none
    }

    private static let limit = 32
    /// In milliseconds, like the following. It limits how long a page that was evicted and read again
    /// can count as the original.
    private static let lifetime: Int64 = 600_000
    /// Appends and probes this recent need no probe, so readers at the log's end make no system call.
    private static let moment: Int64 = 50
    /// A check this recent survives a probe that finds pages missing. Otherwise nothing could be sent from
    /// a file system that does not use the page cache.
    private static let grace: Int64 = 1000
    /// A write may change the modification time this long after its append read the clock.
    private static let writeDelay: Int64 = 20
    /// A probe covers at least this much, so that small reads share it.
    private static let probeBytes = 256 << 10

    /// Oldest first.
    private var entries: [Entry] = []
    private var marks = (older: Mark(), newer: Mark())
    private var probed = Entry(range: 0..<0, since: .none)
    /// The latest modification of the file that is accounted for.
    private var modified: Timestamp

    init(at now: Timestamp) { modified = now }

    private static func isWithin(_ span: Int64, of time: Timestamp, _ now: Timestamp) -> Bool {
        // In either direction: threads read the clock before they take the log's lock.
        (now.rawValue &- time.rawValue).magnitude <= UInt64(span)
    }

    // MARK: Gaining trust

    mutating func noteAppend(_ range: Range<Int>, at now: Timestamp) {
        modified = now
        if !Self.isWithin(Self.moment / 2, of: marks.newer.time, now) {
            marks = (marks.newer, Mark(position: range.lowerBound, time: now))
        }
        let last = entries.count - 1
        guard last >= 0, !entries[last].isChecked,
            entries[last].range.upperBound == range.lowerBound,
            Self.isWithin(Self.lifetime / 2, of: entries[last].since, now)
        else { return add(Entry(range: range, since: now)) }
        entries[last].range = entries[last].range.lowerBound..<range.upperBound
    }

    mutating func noteCheck(_ range: Range<Int>, at now: Timestamp) {
        if range.isEmpty { return }
        add(Entry(range: range, since: now, isChecked: true))
        // The check has just read these pages, so the fetch that waited for it needs no probe.
        probed = Entry(range: range, since: now)
    }

    private mutating func add(_ entry: Entry) {
        if entries.count >= Self.limit { makeRoom() }
        entries.append(entry)
    }

    /// Joins two of the older ranges that touch, as a sequential reader leaves them, or drops the oldest.
    private mutating func makeRoom() {
        for first in 0..<Self.limit / 2 {
            let range = entries[first].range
            let second = (first + 1..<Self.limit / 2).first {
                (range.lowerBound...range.upperBound).contains(entries[$0].range.lowerBound)
            }
            guard let second else { continue }
            let end = max(range.upperBound, entries.remove(at: second).range.upperBound)
            entries[first].range = range.lowerBound..<end
            return
        }
        entries.removeFirst()
    }

    // MARK: Losing it

    /// - Precondition: a batch begins at the start of `range`.
    mutating func forget(_ range: Range<Int> = 0..<Int.max) {
        var kept: [Entry] = []
        for entry in entries {
            for side in [0..<range.lowerBound, range.upperBound..<Int.max] {
                var part = entry
                part.range = entry.range.clamped(to: side)
                if !part.range.isEmpty { kept.append(part) }
            }
        }
        entries = Array(kept.suffix(Self.limit))
    }

    mutating func noteProbe(of range: Range<Int>, _ probe: FileProbe, at now: Timestamp) {
        probed = Entry(range: range, since: now)
        if probe.modified > modified.later(by: Self.writeDelay) {
            modified = probe.modified
            entries = []
        } else if probe.isCached == false {
            // The whole segment: read-ahead may bring back other evicted pages before they are probed.
            entries.removeAll { !Self.isWithin(Self.grace, of: $0.since, now) }
            // Appends after a recent check stay: a reader at the end of a busy log needs both.
            entries = Array(entries.drop { !$0.isChecked })
        }
    }

    // MARK: Asking

    /// How many bytes from the start of `range` on are trusted.
    func count(atStartOf range: Range<Int>, now: Timestamp) -> Int {
        var end = range.lowerBound
        var index = entries.count - 1
        while index >= 0, end < range.upperBound {
            let entry = entries[index]
            if entry.range.contains(end), Self.isWithin(Self.lifetime, of: entry.since, now) {
                (end, index) = (entry.range.upperBound, entries.count)
            }
            index -= 1
        }
        return min(end, range.upperBound) - range.lowerBound
    }

    /// What has to be probed before `range` is sent; nil if nothing.
    ///
    /// - Parameter size: of the segment.
    func probe(for range: Range<Int>, size: Int, now: Timestamp) -> Range<Int>? {
        func covers(_ mark: Mark) -> Bool {
            mark.position <= range.lowerBound && Self.isWithin(Self.moment, of: mark.time, now)
        }
        if covers(marks.newer) || covers(marks.older) { return nil }
        if range.clamped(to: probed.range) == range,
            Self.isWithin(Self.moment, of: probed.since, now)
        {
            return nil
        }
        let end = min(size, range.lowerBound + Self.probeBytes)
        return range.lowerBound..<max(range.upperBound, end)
    }
}

/// What the operating system says about a part of a segment's file.
package struct FileProbe: Sendable {
    let modified: Timestamp
    /// All of the part is in the page cache. If that is unknown, only their age ends the trust in its bytes.
    let isCached: Bool?

    package init(modified: Timestamp, isCached: Bool?) {
        self.modified = modified
        self.isCached = isCached
    }
}
