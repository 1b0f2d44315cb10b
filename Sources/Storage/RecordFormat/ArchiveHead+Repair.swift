internal import ApusPrimitives

extension ArchiveHead {
    /// The head after a repair, which is the next version and has the same end; nil if the proposal is not one.
    /// A repeated proposal changes nothing.
    package func repaired(by proposal: ArchiveHead) -> ArchiveHead? {
        guard proposal.archive == archive, proposal.manifest != .zero else { return nil }
        if proposal.version == version, proposal.manifest == manifest { return self }
        guard proposal.version > version, proposal.version - 1 == version, proposal.end == end,
            proposal.lastEpoch == lastEpoch, proposal.start <= start, proposal.size >= 0
        else { return nil }
        return proposal.trimming(ArchiveTrim(start: start))
    }
}
