package import ApusPrimitives
package import ApusWireProtocol

/// A follower's side of its fetch session with a leader (KIP-227): what the leader was told, and so what the
/// next request has to say.
///
/// States: *new*, until a request with every partition has been answered; *open*, with the epoch that the
/// next request carries; *refused*, where the leader gives no session: then each request names every partition.
/// Inputs: partitions whose place has changed, or that are followed no more; answers; failures. Output: requests.
///
/// An open session may be a *stream*. Then a partition's position changes in two ways: `confirm` lets the leader go on,
/// and `note` has it start over, so that earlier responses do not count.
package struct LeaderSession {
    /// What a partition's log has, as it is told to the leader.
    package struct Position: Equatable, Sendable {
        let topicID: TopicID
        let epoch: LeaderEpoch
        let end: Offset
        let start: Offset
        let lastEpoch: LeaderEpoch
        var lacksNote = false
        /// Told instead of `start` until that is on disk, because DeleteRecords relies on it.
        var storedStart: Offset?

        /// For a consumer, which says nothing of a log of its own.
        package static func consuming(_ topic: TopicID, in epoch: LeaderEpoch, from offset: Offset)
            -> Position
        {
            Position(topicID: topic, epoch: epoch, end: offset, start: .none, lastEpoch: .none)
        }
    }

    /// What an answer says to a follower.
    enum Relevance: Equatable {
        /// The leader knew what the log has.
        case full(Position)
        /// It did not know the newest: of what it says only how far records are committed counts.
        case late(Position)
        case none
    }

    private struct Told {
        var position: Position
        /// The number of the request that said it. A confirmation does not change it.
        let request: Int
    }

    /// A partition that the leader knows of, or has to be told of.
    private struct Entry {
        var told: Told?
        var isNews = false
        /// `told` has a position that the next request confirms.
        var isConfirming = false

        /// Whether it is among `news`.
        var isListed: Bool { isNews || isConfirming }
    }

    private struct Stream {
        /// The number of the request that offered it.
        let offer: Int
        var responses: Int64 = 0
        /// The count of responses that the leader knows. Its first request tells it that there were none.
        var reported: Int64 = -1
    }

    private enum State: Equatable {
        case new
        case open(epoch: Int32)
        case refused
    }

    private var state = State.new
    /// Also of one that was given up, for the leader to forget.
    private var id: Int32 = 0
    private var entries = PlacedMap<TopicPartition, Entry>()
    /// The places of the entries that are news.
    private var news: [Int] = []
    private var lastRequest = 0
    private var stream: Stream?
    private let partitionBytes: Int32

    /// - Parameter partitionBytes: `replica.fetch.max.bytes`
    package init(partitionBytes: Int32 = 1 << 20) { self.partitionBytes = partitionBytes }

    /// Whether another request may follow before the last one is answered.
    var isOpen: Bool { if case .open = state { true } else { false } }
    /// There is something that the leader does not know.
    var hasNews: Bool { !news.isEmpty }
    var isStreaming: Bool { stream != nil }
    /// The leader has to be told how many responses of the stream have arrived.
    var owesReceipt: Bool { stream?.responses != stream?.reported }

    /// The partition's log has changed, or it is followed in another way or not at all.
    package mutating func note(_ partition: TopicPartition) {
        let place = entries.place(of: partition) ?? entries.insert(Entry(), forKey: partition)
        if entries[at: place]?.isListed == false { news.append(place) }
        entries[at: place]?.isNews = true
    }

    /// The partition's log has the stream's records up to there. It has no effect on one that is to start over.
    mutating func confirm(_ partition: TopicPartition, at position: Position) {
        guard isStreaming, let place = entries.place(of: partition),
            entries[at: place]?.isNews == false
        else { return }
        if entries[at: place]?.isListed == false { news.append(place) }
        entries[at: place]?.isConfirming = true
        entries[at: place]?.told?.position = position
    }

    /// Starts over with the next request: the last one failed.
    package mutating func reset() {
        (state, stream) = (.new, nil)
        replaceAll(by: news.map(entries.key))
    }

    /// Forgets what the leader was told, and has these partitions as news.
    private mutating func replaceAll(by partitions: [TopicPartition]) {
        (entries, news) = (PlacedMap(), [])
        for partition in partitions { note(partition) }
    }

    /// Makes the next request of what is to be said; nil where no partition is fetched.
    ///
    /// - Parameters:
    ///   - all: every partition that is followed, in any order.
    ///   - position: of one that is to be fetched; nil for others.
    package mutating func nextRequest(
        all: some Sequence<TopicPartition>, at position: (TopicPartition) -> Position?
    ) -> (number: Int, request: FetchRequest)? {
        lastRequest += 1
        var request = FetchRequest()
        if !isOpen {
            replaceAll(by: all.sorted())
        } else if news.count > 1 {
            news.sort { [entries] in entries.key(at: $0) < entries.key(at: $1) }
        }
        for place in news {
            let (partition, old) = (entries.key(at: place), entries[at: place]?.told?.position)
            entries[at: place]?.isConfirming = false
            if let old, entries[at: place]?.isNews == false {
                request.name(partition, old, bytes: partitionBytes)
                continue
            }
            guard let position = position(partition) else {
                entries.removeValue(forKey: partition)
                if let old { request.forget(partition, old.topicID) }
                continue
            }
            entries[at: place]?.isNews = false
            if old == position, !isStreaming { continue }
            // It starts over, or another topic has the name now.
            if let old, isStreaming || old.topicID != position.topicID {
                request.forget(partition, old.topicID)
            }
            entries[at: place]?.told = Told(position: position, request: lastRequest)
            request.name(partition, position, bytes: partitionBytes)
        }
        news.removeAll(keepingCapacity: true)
        if entries.isEmpty, request.forgottenTopicsData.isEmpty {
            reset()
            return nil
        }
        request.sessionId = id
        request.streamResponses = stream?.responses ?? -1
        stream?.reported = request.streamResponses
        switch state {
        case .new: request.sessionEpoch = 0
        case .refused: (request.sessionId, request.sessionEpoch) = (0, -1)
        case .open(let epoch):
            request.sessionEpoch = epoch
            state = .open(epoch: epoch == .max ? 1 : epoch + 1)
        }
        return (lastRequest, request)
    }

    /// An answer without an error has come.
    package mutating func answered(_ request: FetchRequest, with response: FetchResponse) {
        guard request.sessionEpoch == 0 else { return }
        id = response.sessionId
        state = id == 0 ? .refused : .open(epoch: 1)
        if isOpen, request.streamWindowBytes > 0, response.streamRequests == 0 {
            stream = Stream(offer: lastRequest)
        }
    }

    /// Counts a response of the stream. Returns the number of the last request that the leader knew, or nil for a
    /// response of an earlier session.
    mutating func streamed(_ response: FetchResponse) -> Int? {
        // The error for a request names no session.
        guard let offer = stream?.offer, response.sessionId == id || response.sessionId == 0 else {
            return nil
        }
        stream?.responses += 1
        return offer + min(Int(response.streamRequests), lastRequest - offer)
    }

    /// What an answer to a request says of a partition.
    mutating func relevance(of partition: TopicPartition, inAnswerTo request: Int) -> Relevance {
        guard let entry = entries[partition], let told = entry.told, told.request <= request
        else { return .none }
        return entry.isNews ? .late(told.position) : .full(told.position)
    }
}

extension FetchRequest {
    fileprivate mutating func name(
        _ id: TopicPartition, _ position: LeaderSession.Position, bytes: Int32
    ) {
        var partition = FetchPartition()
        partition.partition = id.partition.rawValue
        partition.currentLeaderEpoch = position.epoch.rawValue
        partition.fetchOffset = position.end.rawValue
        partition.lastFetchedEpoch = position.lastEpoch.rawValue
        partition.logStartOffset =
            min(position.storedStart ?? position.start, position.start).rawValue
        partition.lacksNote = position.lacksNote
        partition.partitionMaxBytes = bytes
        if topics.last?.topicId != position.topicID {
            var topic = FetchTopic()
            (topic.topic, topic.topicId) = (id.topic, position.topicID)
            topics.append(topic)
        }
        topics[topics.count - 1].partitions.append(partition)
    }

    fileprivate mutating func forget(_ id: TopicPartition, _ topicID: TopicID) {
        if forgottenTopicsData.last?.topicId != topicID {
            var topic = ForgottenTopic()
            (topic.topic, topic.topicId) = (id.topic, topicID)
            forgottenTopicsData.append(topic)
        }
        forgottenTopicsData[forgottenTopicsData.count - 1].partitions.append(id.partition.rawValue)
    }
}
