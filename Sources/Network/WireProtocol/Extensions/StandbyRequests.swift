// The meanings of the numbers in the requests about a standby.

/// What a ManageStandby request does.
package enum StandbyCommand: Int8, Sendable {
    case describe
    /// As `describe`, and finds what a promotion would set aside. It is slower.
    case inspect
    case start
    case promote
    // A standby asks these of its source.
    case describeSource
    case takePoint
    case handOver
}

/// What a cluster is to another site.
package enum StandbyState: Int8, Sendable {
    case following
    /// It follows until the source has stopped its writes and all has arrived.
    case switching
    /// It has stopped copying, and makes its logs agree with the last point.
    case promoting
    /// It takes writes.
    case promoted
    /// It was the source, and refuses writes to the topics that its standby has taken over.
    case handedOver
}

/// What a standby has found its source to be.
package enum SourceKind: Int8, Sendable {
    case unknown
    /// It gives points, and can hand over.
    case apus
    /// It has only Kafka's requests.
    case kafka
}

/// What an AlterStandby request does.
package enum StandbyChange: Int8, Sendable {
    case start
    case handOver
    /// To `nextState`.
    case advance
    case followTopics
    case storePoint
    case copyRights
}

/// What an AlterStandby request does to one topic.
package enum StandbyTopicChange: Int8, Sendable {
    /// Creates the copy, or gives it the source's partitions and settings.
    case follow
    /// Stops the writes to another topic of that name, which seems to be empty.
    case freeze
    /// Deletes a frozen topic that is empty.
    case vacate
    /// Lets a frozen topic take writes again.
    case release
}

/// What a StandbyTask request does.
package enum StandbyTask: Int8, Sendable {
    /// Truncates logs as their marks say, and describes the copies.
    case survey
    /// As `survey`, and looks for commits after the point.
    case inspect
    /// As `inspect`, and aborts the open transactions of logs without such a commit.
    case seal
    case readOffsets
    /// The positions that the share coordinators have stored.
    case readShares
    /// Has the group coordinators store the point's offsets.
    case storeOffsets
    /// The keeper's status.
    case describe
    // A source takes a point with these, and `readOffsets`.
    case readEnds
    case holdCommits
    case releaseCommits
}

extension ManageStandbyResponse: RefusableResponse {}
extension StandbyTaskResponse: RefusableResponse {}

extension ManageStandbyResponse {
    /// Of the topics whose lag is known.
    package var lagRecords: Int64 {
        topics.reduce(0) { min($0 + min(max($1.lagRecords, 0), 1 << 61), 1 << 61) }
    }

    /// Such as "is 0.4 s and 120 records behind".
    package var lagSentence: String {
        let records = "\(lagRecords) record\(lagRecords == 1 ? "" : "s")"
        return lagMs < 0
            ? "has no complete copy yet, and is \(records) behind"
            : "is \(lagMs / 1000).\(lagMs / 100 % 10) s and \(records) behind"
    }

    /// Why a planned switch would not end soon; nil if it can begin.
    package var switchObstacle: String? {
        problems.first ?? ((0..<10_000).contains(lagMs) ? nil : "the standby \(lagSentence)")
    }
}
