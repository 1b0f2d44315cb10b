internal import ApusNetworking
internal import ApusPrimitives

/// Keeps the moves between log directories that have not ended in a file, so that they go on after a restart.
///
/// The file has a line for each move: the topic id, the partition and the target directory's path. There is no
/// file while nothing moves. States: *saved*; *saving*, on a background thread; *saving and outdated*.
/// A failed write is logged, and the moves go on without it. Used on its scope's loop only.
final class MoveList {
    struct Entry: Sendable {
        let topicID: TopicID
        let partition: PartitionIndex
        let path: String
    }

    private static let fileName = "apus-replica-moves"
    private static let sizeLimit = 64 << 20

    private let directory: String
    private let world: World
    private let scope: Scope
    private var entries: [TopicPartition: Entry] = [:]
    private var isOutdated = false
    private var isSaving = false
    private var waiting: [() -> Void] = []

    init(in directory: String, world: World, scope: Scope) {
        (self.directory, self.world, self.scope) = (directory, world, scope)
    }

    /// Reads the list on the calling thread, and skips damaged lines. Returns nil if the file is missing or unreadable.
    static func read(in directory: String, _ world: World) -> [Entry]? {
        let path = "\(directory)/\(fileName)"
        let text: String
        do throws(FileError) {
            guard try world.files.attributes(path) != nil else { return nil }
            text = try world.files.readAll(path, limit: sizeLimit).text ?? "?"
        } catch {
            world.log(.warn, "\(error): moves between log directories have to be requested again")
            return nil
        }
        let lines = text.split(separator: "\n")
        let entries = lines.compactMap { line -> Entry? in
            let fields = line.split(separator: " ", maxSplits: 2)
            guard fields.count == 3, let id = UUID128(fields[0]), let index = Int32(fields[1])
            else { return nil }
            return Entry(topicID: id, partition: PartitionIndex(index), path: String(fields[2]))
        }
        if entries.count < lines.count {
            world.log(
                .warn,
                "\(path) is damaged: some moves between log directories have to be requested again")
        }
        return entries
    }

    /// nil removes the replica's entry. `save` writes the change.
    func set(_ entry: Entry?, for id: TopicPartition) {
        if entry != nil || entries[id] != nil { isOutdated = true }
        entries[id] = entry
    }

    /// Calls `done` when all changes so far are on disk, or have failed to get there.
    ///
    /// - Parameter always: writes even if nothing has changed.
    func save(always: Bool = false, then done: @escaping () -> Void = {}) {
        if always { isOutdated = true }
        waiting.append(done)
        if !isSaving { write() }
    }

    private func write() {
        let covered = exchange(&waiting, with: [])
        let finish = { [self] in
            isSaving = false
            for done in covered { done() }
            if !waiting.isEmpty { write() }
        }
        guard exchange(&isOutdated, with: false) else { return finish() }
        let text = entries.sorted { $0.key < $1.key }
            .map { "\($1.topicID) \($1.partition) \($1.path)\n" }.joined()
        isSaving = true
        let isAccepted = scope.submit(to: .maintenance, of: world.background) {
            [directory, world] in
            Self.store(text, in: directory, world)
        } then: {
            finish()
        }
        if !isAccepted {
            isOutdated = true
            finish()
        }
    }

    private static func store(_ text: String, in directory: String, _ world: World) {
        let path = "\(directory)/\(fileName)"
        do throws(FileError) {
            if !text.isEmpty {
                try world.files.replaceDurably(path, with: Bytes(text), directory: directory)
            } else if try world.files.attributes(path) != nil {
                try world.files.remove(path)
                try world.files.synchronizeDirectory(directory)
            }
        } catch {
            world.log(.warn, "\(error): moves between log directories may not survive a restart")
        }
    }
}
