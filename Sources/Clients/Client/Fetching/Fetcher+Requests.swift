internal import ApusPrimitives
internal import ApusWireProtocol

extension Fetcher {
    /// A connection accepts responses of up to 100 MiB. This leaves room for what surrounds the records.
    private static let fetchLimit = 90 << 20

    /// The readers for which one broker has work, by the kind of request.
    private struct Work {
        var lookups: [Int] = []
        var validations: [Int] = []
        var gaps: [Int] = []
        var fetches: [Int] = []
    }

    /// Sends a request to every idle broker that has work. Lookups and validations go first, so that
    /// their partitions can be part of the next fetch.
    mutating func advance(_ wake: inout WakeUpTime, into effects: inout [ConsumerEffect]) {
        reportReplacedTopics(into: &effects)
        let hasRoom = makeRoom()
        var work: [BrokerID: Work] = [:]
        for place in readers.indices where readers[place].isReadable {
            if case .draining = readers[place].state, !readers[place].hasBuffer {
                readers[place].state = .fetching
            }
            guard wake.isDue(readers[place].backoff.retryAt) else { continue }
            guard let leader = readers[place].leader else {
                needsMetadata = true
                continue
            }
            switch readers[place].state {
            case .awaitingCommitted, .draining, .failed: break
            case .lookingUp: work[leader, default: Work()].lookups.append(place)
            case .fetching where readers[place].end == nil:
                work[leader, default: Work()].lookups.append(place)
            case .fetching where readers[place].needsValidation:
                work[leader, default: Work()].validations.append(place)
            case .fetching where readers[place].needsGaps:
                work[leader, default: Work()].gaps.append(place)
            case .fetching where hasRoom && wantsRecords(readers[place]):
                if let until = readers[place].replica?.until, until <= wake.now {
                    readers[place].replica = nil
                    readers[place].version = nextSerial()
                }
                work[readers[place].replica?.id ?? leader, default: Work()].fetches.append(place)
            case .fetching: break
            }
        }
        for (broker, work) in work.sorted(by: { $0.key < $1.key })
        where links[broker]?.flight == nil {
            var call: BrokerCall
            if !work.lookups.isEmpty {
                call = lookUp(work.lookups, at: broker, now: wake.now)
            } else if !work.validations.isEmpty {
                call = validate(work.validations, at: broker, now: wake.now)
            } else if !work.gaps.isEmpty {
                call = askForGaps(work.gaps, at: broker, now: wake.now)
            } else if wake.isDue(links[broker]?.quietUntil) {
                call = fetch(work.fetches, from: broker, now: wake.now)
            } else {
                continue
            }
            call.partitions = links[broker]?.flight.map { Array($0.asked.keys) } ?? []
            effects.append(.call(call))
        }
    }

    private func wantsRecords(_ reader: PartitionReader) -> Bool {
        !reader.isFinished
            && (reader.fetchPosition.offset < reader.end ?? .zero || !reader.isInRange)
    }

    /// Whether the buffers are within their budget. Paused partitions may fill half of it. Beyond
    /// that they lose their buffers, or they would keep the others from being fetched.
    private mutating func makeRoom() -> Bool {
        var total = readers.reduce(0) { $0 + $1.bufferedBytes }
        var paused = readers.reduce(0) { $0 + ($1.isPaused ? $1.bufferedBytes : 0) }
        let budget = settings.readAheadBytes
        for place in readers.indices.reversed()
        where total >= budget && paused > budget / 2 && readers[place].isPaused {
            total -= readers[place].bufferedBytes
            paused -= readers[place].bufferedBytes
            let serial = nextSerial()
            readers[place].dropBuffer(serial: serial)
        }
        excessBytes = total < budget ? nil : total - budget + 1
        return total < budget
    }

    private mutating func takeOff(
        _ kind: Flight.Kind, _ places: [Int], to broker: BrokerID, now: MonotonicTime
    ) {
        var asked: [TopicPartition: Asked] = [:]
        for place in places {
            asked[readers[place].partition] = Asked(
                version: readers[place].version, offset: readers[place].fetchPosition.offset)
        }
        links[broker, default: Link()].flight = Flight(kind: kind, sentAt: now, asked: asked)
    }

    private mutating func lookUp(
        _ places: [Int], at broker: BrokerID, now: MonotonicTime
    ) -> BrokerCall {
        var request = ListOffsetsRequest()
        request.replicaId = -1
        request.isolationLevel = settings.readsCommitted ? 1 : 0
        request.timeoutMs = 30_000
        request.topics = places.map { readers[$0] }.byTopic(\.partition.topic).map {
            name, readers in
            var topic = ListOffsetsRequest.ListOffsetsTopic()
            topic.name = name
            topic.partitions = readers.map { reader in
                var part = ListOffsetsRequest.ListOffsetsPartition()
                part.partitionIndex = reader.partition.partition.rawValue
                part.currentLeaderEpoch = reader.leaderEpoch.rawValue
                part.timestamp = Self.lookupTime(of: reader)
                return part
            }
            return topic
        }
        takeOff(.lookup, places, to: broker, now: now)
        return BrokerCall(purpose: .partitions(broker), broker: broker, request: request)
    }

    /// -1 asks for the end of the log, and -2 for its start. The end is asked for before a time: if no
    /// record is that new, reading begins there, and a record written in between is not skipped.
    private static func lookupTime(of reader: PartitionReader) -> Int64 {
        guard reader.end != nil else { return -1 }
        switch reader.state {
        case .lookingUp(.earliest): return -2
        case .lookingUp(.time(let time)) where reader.endBeforeLookup != nil:
            return max(time.rawValue, 0)
        default: return -1
        }
    }

    private mutating func validate(
        _ places: [Int], at broker: BrokerID, now: MonotonicTime
    ) -> BrokerCall {
        var request = OffsetForLeaderEpochRequest()
        request.replicaId = -1
        request.topics = places.map { readers[$0] }.byTopic(\.partition.topic).map {
            name, readers in
            var topic = OffsetForLeaderEpochRequest.OffsetForLeaderTopic()
            topic.topic = name
            topic.partitions = readers.map { reader in
                var part = OffsetForLeaderEpochRequest.OffsetForLeaderPartition()
                part.partition = reader.partition.partition.rawValue
                part.currentLeaderEpoch = reader.leaderEpoch.rawValue
                part.leaderEpoch = reader.fetchPosition.epoch.rawValue
                return part
            }
            return topic
        }
        // A fetch in flight at a follower would move the position that is being checked.
        for place in places { readers[place].version = nextSerial() }
        takeOff(.validation, places, to: broker, now: now)
        return BrokerCall(purpose: .partitions(broker), broker: broker, request: request)
    }

    private mutating func fetch(
        _ places: [Int], from broker: BrokerID, now: MonotonicTime
    ) -> BrokerCall {
        var wanted: [TopicPartition: FetchSession.Entry] = [:]
        for place in places {
            readers[place].validatedEpoch = readers[place].leaderEpoch
            wanted[readers[place].partition] = FetchSession.Entry(
                topicID: readers[place].topicID, offset: readers[place].fetchPosition.offset,
                leaderEpoch: readers[place].leaderEpoch)
        }
        var request = FetchRequest()
        request.maxWaitMs = Int32(clamping: settings.fetchMaxWait.milliseconds)
        request.minBytes = Int32(clamping: settings.fetchMinBytes)
        request.maxBytes = Int32(
            min(settings.fetchMaxBytes, settings.readAheadBytes, Self.fetchLimit))
        request.isolationLevel = settings.readsCommitted ? 1 : 0
        request.rackId = settings.rack ?? ""
        links[broker, default: Link()].session.fill(
            &request, with: wanted, partitionBytes: Int32(clamping: settings.partitionFetchBytes))
        takeOff(.fetch, places, to: broker, now: now)
        return BrokerCall(
            purpose: .partitions(broker), broker: broker, request: request,
            versionLimit: links[broker]?.session.versionLimit ?? 12,
            patience: Int64(request.maxWaitMs))
    }

    /// The requests that end all sessions.
    mutating func endSessions() -> [BrokerCall] {
        links.keys.sorted().compactMap { broker in
            guard let request = links[broker]?.session.end() else { return nil }
            return BrokerCall(
                purpose: .endSession(broker), broker: broker, request: request,
                versionLimit: links[broker]?.session.versionLimit ?? 12)
        }
    }
}
