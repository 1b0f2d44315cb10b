internal import ApusPrimitives

/// An earlier backup, or some of its topics, that stays in the directory until the user prunes it.
///
/// It has the group offsets, settings and ACLs of its time, so it is restored like any backup. It
/// shares files with the latest backup and with other copies, and counts only its own bytes of each.
struct KeptCopy: Sendable {
    let number: UInt32
    /// When a backup found that the cluster no longer had it.
    let keptAt: Timestamp
    /// Has no kept copies of its own.
    var backup: ClusterBackup

    var topicNames: [String] { backup.userTopics.map(\.name).sorted() }
}

extension ClusterBackup {
    func keptCopy(_ number: UInt32) throws -> KeptCopy {
        guard let copy = kept.first(where: { $0.number == number }) else {
            throw BackupFailure("the backup has no kept copy \(number); see apus restore --list")
        }
        return copy
    }
}

extension [KeptCopy] {
    /// "1 copy", "2 kept copies".
    func countedCopies(_ adjective: String = "") -> String {
        "\(count) \(adjective)\(count == 1 ? "copy" : "copies")"
    }

    /// One line for each copy.
    func write(to output: Output) {
        for copy in self {
            let names = copy.topicNames
            let more = names.count > 5 ? " and \(names.count - 5) more" : ""
            let what = names.isEmpty ? "only settings" : names.prefix(5).joined(separator: ", ")
            let size = Cell.bytes(copy.backup.byteCount).shown(isHuman: true)
            let time = UTCTime.text(copy.backup.time)
            output.write(
                "kept copy \(copy.number), as of \(time), \(size): \(what.printable)\(more)\n")
        }
    }
}

extension JSONObject {
    mutating func add(kept copies: [KeptCopy], _ output: Output) {
        add("kept", each: copies) { copy in
            var object = JSONObject(output)
            object.add("number", Int64(copy.number))
            object.add("time", copy.backup.time.rawValue)
            object.add("keptAt", copy.keptAt.rawValue)
            object.add("bytes", copy.backup.byteCount)
            object.add("topics", each: copy.topicNames) { output.writeJSON($0) }
            object.end(line: false)
        }
    }
}
