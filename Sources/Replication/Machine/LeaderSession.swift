internal import ApusPrimitives
internal import ApusWireProtocol

/// A follower's side of its fetch session with a leader (KIP-227): what the leader was told, and so what the
/// next request has to say.
///
/// States: *new*, until a request with every partition has been answered; *open*, with the epoch that the
/// next request carries; *refused*, where the leader gives no session: then each request names every partition.
/// Inputs: partitions whose place has changed, or that are followed no more; answers; failures. Output: requests.
struct LeaderSession {
    /// What a partition's log has, as it is told to the leader.
    struct Position: Equatable, Sendable {
        let topicID: TopicID
        let epoch: LeaderEpoch
        let end: Offset
        let start: Offset
        let lastEpoch: LeaderEpoch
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
        let position: Position
        /// The number of the request that said it.
        let request: Int
    }

    /// A partition that the leader knows of, or has to be told of.
    private struct Entry {
        var told: Told?
        var isNews = false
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

    /// Whether another request may follow before the last one is answered.
    var isOpen: Bool { if case .open = state { true } else { false } }
    /// There is something that the leader does not know.
    var hasNews: Bool { !news.isEmpty }

    /// The partition's log has changed, or it is followed in another way or not at all.
    mutating func note(_ partition: TopicPartition) {
        let place = entries.place(of: partition) ?? entries.insert(Entry(), forKey: partition)
        if entries[at: place]?.isNews == true { return }
        entries[at: place]?.isNews = true
        news.append(place)
    }

    /// Starts over with the next request: the last one failed.
    mutating func reset() {
        state = .new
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
    mutating func nextRequest(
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
            guard let position = position(partition) else {
                entries.removeValue(forKey: partition)
                if let old { request.forget(partition, old.topicID) }
                continue
            }
            entries[at: place]?.isNews = false
            if old == position { continue }
            // Another topic has the name now.
            if let old, old.topicID != position.topicID { request.forget(partition, old.topicID) }
            entries[at: place]?.told = Told(position: position, request: lastRequest)
            request.name(partition, position)
        }
        news.removeAll(keepingCapacity: true)
        if entries.isEmpty, request.forgottenTopicsData.isEmpty {
            reset()
            return nil
        }
        request.sessionId = id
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
    mutating func answered(_ request: FetchRequest, with response: FetchResponse) {
        guard request.sessionEpoch == 0 else { return }
        id = response.sessionId
        state = id == 0 ? .refused : .open(epoch: 1)
    }

    /// What an answer to a request says of a partition.
    mutating func relevance(of partition: TopicPartition, inAnswerTo request: Int) -> Relevance {
        guard let entry = entries[partition], let told = entry.told, told.request <= request
        else { return .none }
        return entry.isNews ? .late(told.position) : .full(told.position)
    }
}

extension FetchRequest {
    /// `replica.fetch.max.bytes`
    private static let partitionBytes: Int32 = 1 << 20

    fileprivate mutating func name(_ id: TopicPartition, _ position: LeaderSession.Position) {
        var partition = FetchPartition()
        partition.partition = id.partition.rawValue
        partition.currentLeaderEpoch = position.epoch.rawValue
        partition.fetchOffset = position.end.rawValue
        partition.lastFetchedEpoch = position.lastEpoch.rawValue
        partition.logStartOffset = position.start.rawValue
        partition.partitionMaxBytes = Self.partitionBytes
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
