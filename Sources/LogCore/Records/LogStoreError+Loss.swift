internal import ApusLogEngine
internal import ApusPrimitives

extension LogStoreError {
    /// The next step for a partition that is damaged or has lost records.
    static let lossAdvice =
        "close the store, then put the partition's files back, or give up what is lost with "
        + "LogStore.acceptLoss or \"apus log accept-loss\""

    /// `damaged`, for a file or the directory of a partition.
    static func damagedPartition(file: String, position: Int, reason: String) -> LogStoreError {
        .damaged(file: file, position: position, reason: "\(reason); \(lossAdvice)")
    }

    /// For an error of a partition's log.
    init(_ error: LogError, of partition: TopicPartition) {
        if case .corrupt(let file, let position, let reason) = error {
            self = .damagedPartition(file: file, position: position, reason: reason)
        } else {
            self.init(error, topic: partition.topic)
        }
    }
}
