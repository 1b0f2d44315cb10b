/// An accident, and how the operator first meets it. Each archive seed ends with one.
package enum OperatorStory: Sendable, Equatable {
    package enum Object: CaseIterable, Sendable {
        case identity, piece, manifest, page, catalog
    }

    package enum Harm: CaseIterable, Sendable {
        case lost
        /// One bit is wrong.
        case damaged
    }

    /// All nodes get their disks of an earlier day.
    case oldDisks
    /// One node does.
    case oldDisk
    /// After `oldDisks`, the operator deletes the topics, and restores them in the same cluster.
    case deletedTopics
    /// The operator deletes the topics by mistake, and restores them from an earlier catalog.
    case mistake
    /// While the cluster is off, another one holds a drill with its folder.
    case drill
    /// The cluster is restored on brokers whose files lack the retention of the lost ones.
    case forgottenRetention
    /// The cluster is lost while a job's latest output waits for its upload.
    case job
    /// The bucket is deleted, and the operator lowers the local retention before creating it again.
    case deletedBucket
    /// The same, but only the objects are deleted.
    case emptiedBucket
    /// The cluster lives on after the harm.
    case repair(Object, Harm)
    /// The cluster is lost after the harm.
    case restore(Object, Harm)

    /// The stories take turns. Their number is no multiple of five, so each gets a single node in time.
    /// An object that is lost in one turn is damaged in the next.
    package init(seed: UInt64) {
        let plain: [Self] = [
            .oldDisks, .deletedTopics, .forgottenRetention, .job, .deletedBucket, .emptiedBucket,
            .oldDisk, .mistake, .drill,
        ]
        let count = UInt64(plain.count + 2 * Object.allCases.count)
        let (turn, place) = (seed &- 1).quotientAndRemainder(dividingBy: count)
        let (first, second): (Harm, Harm) = turn % 2 == 0 ? (.lost, .damaged) : (.damaged, .lost)
        let harms = Object.allCases.flatMap { [Self.repair($0, first), .restore($0, second)] }
        self = (plain + harms)[Int(place)]
    }
}
