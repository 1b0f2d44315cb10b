extension MetadataLogError {
    /// The description, and what an operator can do if the log is damaged.
    package var withAdvice: String {
        switch self {
        case .read, .batch, .control, .compression, .record, .replay, .beginningLost, .endLost:
            Self.advice(after: "\(self)")
        default: "\(self)"
        }
    }

    /// What to do about a metadata log that cannot be used.
    package static func advice(after problem: String) -> String {
        "\(problem). If other controllers have a leader, this node can fetch the log again: see \"The "
            + "metadata log is damaged\" in the runbook. Otherwise restore the directory "
            + "\(MetadataLog.partition) from a copy; or, to begin an empty cluster, move it away and "
            + "the directories of partitions with it"
    }
}
