internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// What the members of a share group were given of one partition, and what they said of it.
///
/// It requires, as things happen:
/// - In one `LeaderTerm` a record has one holder at a time, and no delivery count twice.
/// - No delivery count exceeds the limit, or falls to one whose release was confirmed.
/// - A record whose acceptance or rejection was confirmed is not delivered again.
/// - A record is not delivered before its due time, nor before the backoff after a confirmed release is over.
/// - The acknowledgements of a member that holds the records are not refused.
/// - An offset gets another record only as `LogLosses` allows.
///
/// After a power cut without a synced topic, only the limit, due times and the last rule hold. The group may have forgotten what it
/// confirmed. It may also start over at any later time, when its coordinator initializes the partition again.
final class ShareHistory {
    struct Record {
        var deliveries: [Delivery] = []
        /// Acknowledgements that were sent and not definitely refused.
        var (acceptances, rejections) = (0, 0)
        /// The first acceptance or rejection that was confirmed.
        var finished: (type: AcknowledgeType, at: MonotonicTime)?
        /// The last release that was confirmed.
        var released: (count: Int16, at: MonotonicTime)?
        /// The earliest end of the backoff after that release.
        var waitsUntil: MonotonicTime?
        var value: Bytes?
    }

    /// One record's part of a request.
    struct Acknowledgement {
        let delivery: Delivery
        let type: AcknowledgeType
        /// As it was before the request.
        let lockedUntil: MonotonicTime
    }

    let partition: Int
    let rules: ShareRules
    let judge: Judge
    let clock: any Clock
    private(set) var records: [Int64: Record] = [:]
    /// The fetches without a response. Each may have delivered any record once.
    private(set) var lostFetches: [(sent: MonotonicTime, lost: MonotonicTime)] = []
    /// The highest offset of a DeleteRecords. Nothing is promised of the records before it.
    var deletedBelow: Int64 = 0
    private(set) var confirmedCount = 0
    /// A power cut may have taken records, dead letters and the group's state.
    var mayHaveLost = false
    var losses = LogLosses()
    /// When each member last took the partition out of a session. Records that it held then cause no backoff.
    var partings: [String: MonotonicTime] = [:]

    /// Milliseconds by which a broker's idea of the present may lag within one turn of its loop.
    private static let slack: Int64 = 50

    init(partition: Int, rules: ShareRules, judge: Judge, clock: any Clock) {
        (self.partition, self.rules, self.judge, self.clock) = (partition, rules, judge, clock)
    }

    func name(_ offset: Int64) -> String { "offset \(offset) of partition \(partition)" }

    private func lockEnd(_ exchange: ShareExchange) -> MonotonicTime {
        exchange.sent.adding(milliseconds: rules.lockDuration - Self.slack)
    }

    // MARK: Deliveries

    func lose(_ fetch: ShareExchange) { lostFetches.append((fetch.sent, clock.monotonic())) }

    /// - Parameter value: nil for a control record.
    func deliver(_ offset: Int64, count: Int16, value: Bytes?, by fetch: ShareExchange) -> Delivery
    {
        let delivery = Delivery(
            partition: partition, offset: offset, count: count, isControl: value == nil,
            fetch: fetch,
            received: clock.monotonic(), lockedUntil: lockEnd(fetch))
        var record = records.removeValue(forKey: offset) ?? Record()
        judge.require(
            record.deliveries.isEmpty || record.value == value
                || judge.excuse(.offsetUsedAgain, if: losses.mayBeUsedAgain(Int(offset))),
            "\(name(offset)) has changed")
        judge.require(
            (1...rules.deliveryLimit).contains(count),
            "\(name(offset)) is delivered with count \(count), and the limit is \(rules.deliveryLimit)"
        )
        if let problem = problem(of: delivery, after: record),
            !judge.excuse(.lostShareState, if: mayHaveLost)
        {
            judge.accuse(
                "\(name(offset)) is delivered to \(fetch.member) with count \(count), \(problem)")
        }
        record.value = value
        record.deliveries.append(delivery)
        records[offset] = record
        return delivery
    }

    func requireDue(_ record: LoggedRecord) {
        guard let due = record.headers[QueueHeaders.due].flatMap({ Int64($0) }) else { return }
        let early = due - clock.wall().rawValue
        judge.require(
            early <= 0
                || judge.excuse(.offsetUsedAgain, if: losses.mayBeUsedAgain(Int(record.offset))),
            "\(name(record.offset)) is delivered \(early) ms before its due time")
    }

    private func problem(of new: Delivery, after record: Record) -> String? {
        let fetch = new.fetch
        if new.offset >= deletedBelow, let problem = confirmation(against: new, in: record),
            !judge.excuse(.deposedLeaderRedelivers, if: fetch.leader == nil)
        {
            return problem
        }
        for old in record.deliveries where fetch.term != nil && old.fetch.term == fetch.term {
            if old.count == new.count { return "as it was to \(old.fetch.member)" }
            // Responses may overtake each other, so either may have been the first.
            if old.isHeld(until: new.received, in: fetch.term),
                new.isHeld(until: old.received, in: fetch.term)
            {
                return "while \(old.fetch.member) holds it"
            }
        }
        return nil
    }

    /// The confirmed acknowledgement that rules the delivery out.
    private func confirmation(against new: Delivery, in record: Record) -> String? {
        if let (type, time) = record.finished, time <= new.fetch.sent {
            return "though its \(type == .accept ? "acceptance" : "rejection") was confirmed"
        }
        if let (count, time) = record.released, time <= new.fetch.sent, new.count <= count {
            return "though its release with count \(count) was confirmed"
        }
        if let (_, time) = record.released, time <= new.fetch.sent, let end = record.waitsUntil,
            new.received < end
        {
            return "\(end.milliseconds(since: new.received)) ms before its backoff is over"
        }
        return nil
    }

    // MARK: Acknowledgements

    /// Call this before the request is sent.
    func acknowledge(_ delivery: Delivery, as type: AcknowledgeType) -> Acknowledgement {
        let acknowledgement = Acknowledgement(
            delivery: delivery, type: type, lockedUntil: delivery.lockedUntil)
        if type != .renew { delivery.lockedUntil = min(delivery.lockedUntil, clock.monotonic()) }
        count(acknowledgement, 1)
        return acknowledgement
    }

    private func count(_ acknowledgement: Acknowledgement, _ change: Int) {
        let offset = acknowledgement.delivery.offset
        if acknowledgement.type == .accept { records[offset]?.acceptances += change }
        if acknowledgement.type == .reject { records[offset]?.rejections += change }
    }

    /// The broker has not applied them.
    func withdraw(_ acknowledgements: [Acknowledgement]) {
        for acknowledgement in acknowledgements { count(acknowledgement, -1) }
    }

    /// Takes the partition's code from the response.
    func settle(_ acknowledgements: [Acknowledgement], code: Int16, by request: ShareExchange) {
        switch ErrorCode(rawValue: code) {
        case .noError:
            for acknowledgement in acknowledgements { confirm(acknowledgement, by: request) }
        // The second is for offsets that a new leader has not delivered yet.
        case .invalidRecordState, .invalidRequest:
            withdraw(acknowledgements)
            let now = clock.monotonic()
            let areHeld = acknowledgements.allSatisfy {
                let fetch = $0.delivery.fetch
                return $0.lockedUntil > now && fetch.term == request.term && fetch.isSessionIntact()
            }
            judge.require(
                judge.excuse(.lockInDoubt, if: request.term == nil || !areHeld)
                    || judge.excuse(.lostShareState, if: mayHaveLost),
                "\(request.member) gets error \(code) for records of partition \(partition) that it "
                    + "holds: \(acknowledgements.map(\.delivery.offset))")
        case let error:
            judge.require(
                error?.mayHaveMoved ?? false,
                "\(request.member): acknowledging fails with error \(code)")
        }
    }

    private func confirm(_ acknowledgement: Acknowledgement, by request: ShareExchange) {
        let (delivery, now) = (acknowledgement.delivery, clock.monotonic())
        let isSameTerm = request.term != nil && request.term == delivery.fetch.term
        switch acknowledgement.type {
        case .accept, .reject:
            guard records[delivery.offset]?.finished == nil else { return }
            records[delivery.offset]?.finished = (acknowledgement.type, now)
            confirmedCount += 1
        case .release where isSameTerm:
            records[delivery.offset]?.released = (delivery.count, now)
            let hasParted = partings[request.member].map { $0 > delivery.fetch.sent } ?? false
            let isOwn = acknowledgement.lockedUntil > now && delivery.fetch.isSessionIntact()
            let wait = rules.backoff(afterDeliveries: delivery.count)
            records[delivery.offset]?.waitsUntil =
                hasParted || !isOwn ? nil : request.sent.adding(milliseconds: wait)
        // A renewal that comes after the lock's end may succeed because the record is finished.
        case .renew where isSameTerm && delivery.lockedUntil > now:
            delivery.lockedUntil = lockEnd(request)
        case .release, .renew, .gap: break
        }
    }
}
