internal import ApusLogEngine
internal import ApusPrimitives

/// Finds what the next start cannot replay of a log directory's journal, and the journals that earlier starts
/// have kept because they were damaged.
struct JournalCheck {
    let root: String
    let files: any FileSystem

    /// - Parameter partition: leaves out what concerns only other partitions.
    func findings(for partition: TopicPartition? = nil) throws(FileError) -> [Finding] {
        let kept = try KeptJournal.list(in: root, files).filter { $0.reason == .damaged }.map {
            Finding(
                .damaged, $0.path,
                "a start found this journal damaged, so acknowledged records may be lost; read it "
                    + "with apus log dump, then remove it")
        }
        let first = try examine(partition)
        if first.findings.isEmpty { return kept }
        // A running owner may have written the journal while it was read. Damage is there again.
        let second = try examine(partition)
        return first.generations == second.generations
            ? kept + first.findings.filter(second.findings.contains) : kept
    }

    private func examine(
        _ partition: TopicPartition?
    ) throws(FileError) -> (generations: [UInt64?], findings: [Finding]) {
        guard let journal = try JournalFile.read(in: root, files) else { return ([], []) }
        var found = journal.damage.prefix(FindingList.limit).map {
            Finding(
                .damaged, $0.path, at: $0.range.lowerBound,
                "\($0.range.count) bytes of the journal are invalid, so acknowledged records may be lost"
            )
        }
        let unfit: JournalFile.Leftovers
        do throws(FileError) { unfit = try journal.unfitRuns(in: root, files) } catch {
            // A running owner has removed or truncated a segment meanwhile.
            guard error.isMissing || error.code == FileError.shortRead else { throw error }
            unfit = []
        }
        for (id, runs) in unfit where partition == nil || id.partition == partition {
            found.append(
                Finding(
                    .damaged, root + "/" + id.path, at: runs.first?.position,
                    offset: runs.first?.firstOffset,
                    "the journal's records from here on do not fit the segment; the next start "
                        + "keeps them outside the log"))
        }
        return (journal.generations, found)
    }
}
