internal import ApusPrimitives
internal import LogCore

/// What one partition of a state says about its progress.
struct StoredProgress: Sendable {
    private(set) var progress = StageProgress()
    /// By input. Topic names are ASCII.
    private(set) var resets: [String: InputReset] = [:]
    /// The inputs whose positions have keys of their own, as earlier releases wrote them. The next commit removes those.
    private var separatePositions: [String] = []
    /// Whether the job has never committed to the partition.
    let isEmpty: Bool
    /// Whether the partition has only a part of a commit.
    let isTorn: Bool

    /// - Parameter newest: gives the newest value of a key in the partition.
    init(inputs: [String], newest: (RecordBytes) throws -> Bytes?) throws {
        func value(_ kind: StateKey.Kind, _ topic: String = "") throws -> Bytes? {
            try newest(Self.key(kind, topic))
        }
        if let stored = try value(.progress) { progress = try StageProgress(stored: stored) }
        isTorn = try value(.commitStart) ?? Bytes(numbers: 0) != Bytes(numbers: progress.commit)
        for topic in inputs {
            resets[topic] = try value(.reset, topic).map(InputReset.init)
            guard let position = try value(.position, topic) else { continue }
            separatePositions.append(topic)
            // If the two differ, a release that knew only this key has committed last.
            if position != progress.inputs[topic]?.storedPosition {
                progress.inputs[topic] = try InputProgress(storedPosition: position)
            }
        }
        let hasBirth = try value(.birth) != nil
        isEmpty = !hasBirth && progress.inputs.isEmpty
    }

    static func key(_ kind: StateKey.Kind, _ topic: String = "") -> RecordBytes {
        RecordBytes(StateKey.job(kind, nil, Bytes(topic)))
    }

    /// Moves on to the next commit. Returns the records that go before and after its other changes.
    mutating func advance(to next: StageProgress, at time: Int64) -> (
        first: NewRecord, last: [NewRecord]
    ) {
        var last = resets.keys.sorted().map { NewRecord(nil, key: Self.key(.reset, $0)) }
        last += separatePositions.map { NewRecord(nil, key: Self.key(.position, $0)) }
        separatePositions = []
        let commit = progress.commit &+ 1
        progress = next
        progress.commit = commit
        resets = [:]
        // A local copy is recognised by its last record, so the job has to know that one's time.
        last.append(
            NewRecord(RecordBytes(progress.stored), key: Self.key(.progress), timestamp: time))
        return (NewRecord(RecordBytes(Bytes(numbers: commit)), key: Self.key(.commitStart)), last)
    }
}

extension InputEvidence {
    /// Takes what a partition of the state says about this input.
    mutating func add(_ state: StoredProgress, for topic: String) {
        stored = state.progress.inputs[topic]
        reset = state.resets[topic]
        isStateEmpty = state.isEmpty
    }
}
