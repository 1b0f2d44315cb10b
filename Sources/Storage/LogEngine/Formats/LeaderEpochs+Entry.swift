package import ApusPrimitives

extension LeaderEpochs.Entry {
    package init(_ epoch: LeaderEpoch, from start: Offset) { self.init(epoch: epoch, start: start) }
}

extension [LeaderEpochs.Entry] {
    /// The epoch of the record at `offset`; `.none` when it is not known.
    package func epoch(of offset: Offset) -> LeaderEpoch {
        last { $0.start <= offset }?.epoch ?? .none
    }
}
