internal import ApusLogEngine
internal import ApusPrimitives

/// The file `apus-topics` in a store's directory: which topics the store has made, with their
/// settings. Kafka passes it over; `brokerd` adopts the topics (`StoredTopic`).
///
///     apus-topics 1
///     live orders 4f0Yg8mRTvGv8vS8g7x0Lw 4 cleanup.policy=delete segment.bytes=268435456 …
///
/// A line a topic, by name: state, name, id, number of partitions, settings. The file is replaced
/// durably, and always before the directories follow:
///
/// - A topic is made by a line `creating`, then its directories, then the line `live`. A crash in
///   between leaves some of the directories; the next opening makes the rest. If there are none, it drops
///   the line, so undoing a creation needs no space.
/// - A topic is deleted by a line `deleting`, then its directories are removed, then the line. A
///   crash in between leaves some of the directories; the next opening removes the rest.
/// - Partitions are added by a word `adding=…`, then their directories, then the new number. If a
///   crash leaves any of the directories, the next opening makes the rest.
///
/// A topic that a cluster has adopted has the cluster's id among its settings (`cluster=…`). The cluster
/// decides on such a topic: one without any directory was deleted there.
///
/// Topics that have directories and no line were made by Kafka or `brokerd`; they have default
/// settings. A topic whose directories have another id than its line was recreated by one of those,
/// so the line no longer counts.
struct TopicCatalog: Sendable, Equatable {
    enum State: String, Sendable {
        case creating
        case live
        case deleting
    }

    /// A topic as the file has it.
    struct Line: Sendable, Equatable {
        var state: State
        let name: String
        let id: TopicID
        var partitions: Int
        var settings: TopicSettings
        /// The cluster that has adopted the topic, as `word` writes it.
        var cluster: String?
        /// While partitions are added: how many there will be. Above `partitions`.
        var adding: Int?
        /// The numbers of partitions that the topic had before it grew without `movingKeys`.
        var earlierCounts: [Int] = []

        /// Compaction and key indexes need all records on the disk.
        var allowsEviction: Bool { settings.cleanup == .delete && !settings.indexesKeys }

        /// A cluster's id, which may be any text, as one word.
        static func word(_ cluster: String) -> String {
            String(cluster.map { $0.isWhitespace ? "_" : $0 })
        }
    }

    /// How many partitions a topic may have.
    static let partitionCounts = 1...100_000
    static let internalPrefix = "__"
    static let fileName = "apus-topics"
    private static let head = "apus-topics 1"
    fileprivate static let clusterName = "cluster="
    fileprivate static let addingName = "adding="
    fileprivate static let earlierName = "earlier="
    /// A file above this is not read.
    private static let sizeLimit = 64 << 20

    /// Ascending by name, no name twice.
    private(set) var lines: [Line] = []

    subscript(name: String) -> Line? {
        get {
            let place = place(of: name)
            return isTaken(place, by: name) ? lines[place] : nil
        }
        set {
            let place = place(of: name)
            if isTaken(place, by: name) { lines.remove(at: place) }
            if let newValue { lines.insert(newValue, at: place) }
        }
    }

    /// Where the line of that name is, or would be.
    private func place(of name: String) -> Int {
        var range = 0..<lines.count
        while !range.isEmpty {
            let middle = range.lowerBound + range.count / 2
            range =
                lines[middle].name < name
                ? middle + 1..<range.upperBound : range.lowerBound..<middle
        }
        return range.lowerBound
    }

    private func isTaken(_ place: Int, by name: String) -> Bool {
        place < lines.count && lines[place].name == name
    }

    // MARK: The file

    private init() {}

    /// What the file in `directory` says; nothing when there is none.
    static func read(
        in directory: String, _ files: any FileSystem
    ) throws(LogStoreError) -> TopicCatalog {
        let path = directory + "/" + fileName
        let bytes: Bytes
        do throws(FileError) {
            guard try files.attributes(path) != nil else { return TopicCatalog() }
            bytes = try files.readAll(path, limit: sizeLimit)
        } catch {
            throw LogStoreError(error)
        }
        do throws(LogStoreError) {
            return try TopicCatalog(decoding: bytes, file: path)
        } catch {
            guard case .damaged(let file, let position, let reason) = error else { throw error }
            throw .damaged(
                file: file, position: position,
                reason: "\(reason); put the file back from a backup, or remove it: the topics then "
                    + "keep their records and have the default settings, so set their retention again"
            )
        }
    }

    init(decoding bytes: Bytes, file: String) throws(LogStoreError) {
        var texts = (bytes.text ?? "").split(separator: "\n")[...]
        guard texts.popFirst() == Self.head[...] else {
            throw .damaged(file: file, position: 0, reason: "\"\(Self.head)\" expected")
        }
        for (number, text) in texts.enumerated() {
            do throws(LogStoreError) {
                let line = try Line(text)
                guard lines.last.map({ $0.name < line.name }) ?? true else {
                    throw .invalidSettings("topics are not in the order of their names")
                }
                lines.append(line)
            } catch {
                throw .damaged(
                    file: file, position: number + 1, reason: "line \(number + 2): \(error)")
            }
        }
    }

    /// Replaces the file. On return it is on disk.
    ///
    /// - Throws: `storageFull`, with the file unchanged; `io`.
    func write(in directory: String, _ files: any FileSystem) throws(LogStoreError) {
        var isReplaced = false
        do throws(FileError) {
            try files.replace(directory + "/" + Self.fileName, with: encoded)
            isReplaced = true
            try files.synchronizeDirectory(directory)
        } catch {
            throw isReplaced
                ? .io(path: error.path, reason: error.description) : LogStoreError(error)
        }
    }

    var encoded: Bytes {
        let texts = lines.map { line in
            let words = [line.state.rawValue, line.name, "\(line.id)", "\(line.partitions)"]
            let cluster = line.cluster.map { ["\(Self.clusterName)\($0)"] } ?? []
            let adding = line.adding.map { ["\(Self.addingName)\($0)"] } ?? []
            let counts = line.earlierCounts.map { "\($0)" }.joined(separator: ",")
            let earlier = counts.isEmpty ? [] : [Self.earlierName + counts]
            return [words, line.settings.words, earlier, cluster, adding].joined().joined(
                separator: " ")
        }
        return Bytes(([Self.head] + texts).map { $0 + "\n" }.joined())
    }
}

extension TopicCatalog.Line {
    init(_ text: Substring) throws(LogStoreError) {
        let words = text.split(separator: " ")
        guard words.count >= 4, let state = TopicCatalog.State(rawValue: String(words[0])),
            PartitionDirectoryName.isTopicName(words[1]), let id = TopicID(words[2]),
            let partitions = Int(words[3]), TopicCatalog.partitionCounts.contains(partitions)
        else { throw .invalidSettings("not a state, a name, an id and a number of partitions") }
        self.init(
            state: state, name: String(words[1]), id: id, partitions: partitions,
            settings: try TopicSettings(words: words[4...]),
            cluster: words[4...].last { $0.hasPrefix(TopicCatalog.clusterName) }
                .map { String($0.dropFirst(TopicCatalog.clusterName.utf8.count)) })
        if let word = words[4...].last(where: { $0.hasPrefix(TopicCatalog.earlierName) }) {
            let counts = word.dropFirst(TopicCatalog.earlierName.utf8.count).split(separator: ",")
            earlierCounts = counts.compactMap { Int($0) }.filter((1...partitions).contains)
            guard earlierCounts.count == counts.count else {
                throw .invalidSettings("\"\(word)\" is not a list of earlier numbers of partitions")
            }
        }
        if let word = words[4...].last(where: { $0.hasPrefix(TopicCatalog.addingName) }) {
            adding = Int(word.dropFirst(TopicCatalog.addingName.utf8.count))
            guard let adding, adding > partitions, TopicCatalog.partitionCounts.contains(adding)
            else {
                throw .invalidSettings("\"\(word)\" is not a larger number of partitions")
            }
        }
    }

    /// How many partitions the topic has once its store is opened.
    func partitionCount(in directory: String, _ files: any FileSystem) -> Int {
        guard let adding else { return partitions }
        let hasBegun = partitions(in: partitions..<adding).contains { partition in
            (try? PartitionFolder("\(partition)", in: directory, files).isLog()) == true
        }
        return hasBegun ? adding : partitions
    }

    func partitions(in indices: Range<Int>) -> [TopicPartition] {
        indices.map { TopicPartition(topic: name, partition: PartitionIndex(Int32($0))) }
    }
}
