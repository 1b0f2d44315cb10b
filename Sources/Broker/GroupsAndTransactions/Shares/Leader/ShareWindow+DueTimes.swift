package import ApusPrimitives

/// A record that has a due time, or is only for another group.
package struct DueRecord: Equatable, Sendable {
    package let offset: Int64
    /// nil if the group never gets it.
    package let time: Timestamp?

    package init(offset: Int64, time: Timestamp?) {
        self.offset = offset
        self.time = time
    }
}

/// Records that wait for their due times.
///
/// A fetch that comes to such a record defers it, and puts it into a due span. When a span is due, its part of
/// the log is read again, and the records that are due become available. Neighbouring spans are joined, so that
/// their number has a bound.
///
/// Invariant, so that a span is true once the change is stored: inside a span, each unfinished record that is
/// not deferred has a stored or unwritten range.
extension ShareWindow {
    static let spanLimit = 512
    /// Offsets up to which spans are joined without need.
    static let spanWidth: Int64 = 1024
    /// The most runs that one step defers, or makes available.
    static let piecesPerStep = 1000

    /// Takes over stored spans. Offsets in no stored range must be the only unwritten ones.
    mutating func adopt(_ stored: [DueSpan]) {
        dueSpans = stored.filter { $0.last >= start }
        update(extents(of: dueSpans)) { run, _ in
            if run.storage == .unwritten {
                run.becomeDeferred()
            } else if run.isFresh {
                run.wait = .over
            }
        }
        update { $0.storage = .stored }
    }

    /// Adds spans around records that were just deferred.
    ///
    /// - Parameter busy: the last offset of a span that is being read.
    mutating func add(_ spans: [DueSpan], at now: Timestamp, except busy: Int64?) {
        dueSpans = dueSpans.applying(spans)
        cover(extents(of: spans))
        joinSpans(at: now, except: busy)
    }

    /// Lets the spans stand for the finished records in them that are stored.
    mutating func absorbFinished() {
        update(extents(of: dueSpans)) { run, _ in
            if run.state.isFinished, run.storage == .stored { run.becomeDeferred() }
        }
    }

    /// Makes the records of a span available that are due.
    ///
    /// - Parameters:
    ///   - records: all that the log has from the span's start through `end`, ascending.
    ///   - limit: the most records to make available.
    /// - Returns: how many records were found to be deleted.
    mutating func release(
        fromSpanAt index: Int, _ records: [DueRecord], through end: Int64, limit: Int64,
        at now: Timestamp
    ) -> Int64 {
        let old = dueSpans[index]
        let passed = max(now, old.passed)
        let width = max(Self.spanWidth, old.width / 8)
        var (due, spans) = ([Span<Void>](), [DueSpan]())
        var (found, room) = (Int64(0), limit)
        var last = min(end, old.last)
        for record in records where record.offset >= old.first && record.offset <= last {
            guard let time = record.time, time > old.passed else { continue }
            if time > passed {
                spans.include(record.offset, due: time, passed: passed) { $0.width < width }
            } else if room <= 0 || due.count >= Self.piecesPerStep {
                last = record.offset - 1
                break
            } else {
                due.append(record.offset...record.offset, (), isAlike: true)
                room -= 1
            }
            found += 1
        }
        if last < old.last {
            var rest = old
            rest.first = max(last + 1, old.first)
            rest.count = min(max(old.count - found, 1), rest.width)
            spans.append(rest)
        }
        update(due) { run, _ in if run.wait == .deferred { run.settle(.available) } }
        replaceSpan(at: index, with: spans)
        joinSpans(at: now, except: nil)
        return last < old.last ? 0 : max(old.count - found, 0)
    }

    /// Ends the spans below the log's start. Returns how many records waited in those that are gone.
    mutating func dropSpans(below offset: Int64) -> Int64 {
        var dropped: Int64 = 0
        while var span = dueSpans.first, span.first < offset {
            dropped += span.count
            span.first = offset
            // The next reading finds how many more are gone.
            span.count = min(span.count, max(span.width, 0))
            dropped -= span.count
            replaceSpan(at: 0, with: span.count > 0 ? [span] : [])
        }
        return dropped
    }

    /// What lies in the old span and in none of its parts is finished, and has to be stored as such.
    private mutating func replaceSpan(at index: Int, with parts: [DueSpan]) {
        let old = dueSpans[index]
        dueSpans.replaceSubrange(index...index, with: parts)
        let firsts = [old.first] + parts.map { $0.last + 1 }
        let lasts = parts.map { $0.first - 1 } + [old.last]
        let uncovered = zip(firsts, lasts).filter { $0 <= $1 }.map {
            Span(first: $0, last: $1, change: ())
        }
        update(uncovered) { run, _ in
            if run.wait == .deferred || run.state.isFinished { run.erase() }
        }
    }

    /// Joins narrow neighbours, and then the narrowest while there are too many.
    private mutating func joinSpans(at now: Timestamp, except busy: Int64?) {
        // A record between two spans would count as due, so one that nobody has looked at keeps them apart.
        let fresh = runs.filter(\.isFresh).map(\.first)
        func isSteady(_ span: DueSpan) -> Bool { span.next > now && span.last != busy }
        while true {
            var best: (index: Int, width: Int64)?
            var rest = fresh[...]
            for index in dueSpans.indices.dropLast() {
                let (left, right) = (dueSpans[index], dueSpans[index + 1])
                while let offset = rest.first, offset < left.first { rest.removeFirst() }
                let width = right.last - left.first + 1
                guard width < best?.width ?? .max, isSteady(left), isSteady(right),
                    max(left.passed, right.passed) < min(left.next, right.next),
                    rest.first ?? .max > right.last
                else { continue }
                best = (index, width)
            }
            guard let best, best.width <= Self.spanWidth || dueSpans.count > Self.spanLimit
            else { return }
            let (left, right) = (dueSpans[best.index], dueSpans.remove(at: best.index + 1))
            dueSpans[best.index] = DueSpan(
                first: left.first, last: right.last, passed: max(now, left.passed, right.passed),
                next: min(left.next, right.next), count: left.count + right.count)
            if left.last + 1 < right.first {
                cover([Span(first: left.last + 1, last: right.first - 1, change: ())])
            }
        }
    }

    /// The offsets have become part of a span.
    private mutating func cover(_ offsets: [Span<Void>]) {
        update(offsets) { run, _ in
            if run.state.isFinished, run.storage == .stored {
                run.becomeDeferred()
            } else if run.state == .acquired, run.deliveryCount == 1 {
                // A first loan is in no stored range.
                run.storage = .unwritten
            }
        }
    }

    private func extents(of spans: [DueSpan]) -> [Span<Void>] {
        spans.map { Span(first: $0.first, last: $0.last, change: ()) }
    }
}

extension ShareWindow.Run {
    mutating func becomeDeferred() { self = Self(first: first, last: last, wait: .deferred) }
}

extension [DueSpan] {
    /// Adds a waiting record to the last span if that `hasRoom`, or else to a new one.
    mutating func include(
        _ offset: Int64, due: Timestamp, passed: Timestamp, hasRoom: (DueSpan) -> Bool
    ) {
        guard var span = last else {
            return append(DueSpan(first: offset, last: offset, passed: passed, next: due, count: 1))
        }
        span.last = offset
        span.next = Swift.min(span.next, due)
        span.count += 1
        if hasRoom(span) {
            self[count - 1] = span
        } else {
            append(DueSpan(first: offset, last: offset, passed: passed, next: due, count: 1))
        }
    }
}

extension Array {
    /// Adds offsets to the last span if they follow it and it `isAlike`, or else as a new one.
    mutating func append<Change>(_ offsets: ClosedRange<Int64>, _ change: Change, isAlike: Bool)
    where Element == ShareWindow.Span<Change> {
        if isAlike, last?.last == offsets.lowerBound - 1 {
            self[count - 1].last = offsets.upperBound
        } else {
            append(Element(first: offsets.lowerBound, last: offsets.upperBound, change: change))
        }
    }
}
