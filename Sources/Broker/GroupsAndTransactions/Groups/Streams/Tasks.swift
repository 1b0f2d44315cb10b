package import ApusPrimitives
internal import ApusWireProtocol

/// Tasks of a streams group, each in a role. A task is a subtopology and a partition number.
package typealias Tasks = KeyedPartitions<TaskKind>

/// What tasks have in common apart from their partition number.
package struct TaskKind: Hashable, Comparable, Sendable {
    package enum Role: Comparable, Sendable {
        /// Processes the task's input.
        case active
        /// Keeps a copy of the task's state.
        case standby
        /// Never assigned here. A later Kafka may have left such tasks, which are then revoked.
        case warmup
    }

    package let role: Role
    package let subtopology: ExactString

    package init(_ role: Role, _ subtopology: ExactString) {
        self.role = role
        self.subtopology = subtopology
    }

    package static func < (left: Self, right: Self) -> Bool {
        (left.role, left.subtopology) < (right.role, right.subtopology)
    }
}

/// A task, in whatever role.
struct TaskID: Hashable, Sendable {
    let subtopology: ExactString
    let partition: PartitionIndex
}

/// The tasks of one subtopology, as several messages and records have them.
protocol TaskList {
    init()
    var subtopologyId: String { get set }
    var partitions: [Int32] { get set }
}

extension StreamsGroupHeartbeatRequest.TaskIds: TaskList {}
extension StreamsGroupHeartbeatResponse.TaskIds: TaskList {}
extension StreamsGroupDescribeResponse.TaskIds: TaskList {}
extension StreamsGroupTargetAssignmentMemberValue.TaskIds: TaskList {}
extension StreamsGroupCurrentMemberAssignmentValue.TaskIds: TaskList {}

extension Tasks {
    init<List: TaskList>(active: [List], standby: [List], warmup: [List]) {
        let byRole: [(TaskKind.Role, [List])] = [
            (.active, active), (.standby, standby), (.warmup, warmup),
        ]
        self.init(
            byRole.flatMap { role, lists in
                lists.map { list in
                    let partitions = list.partitions.map { PartitionIndex($0) }
                    return (TaskKind(role, list.subtopologyId.exact), partitions)
                }
            })
    }

    func lists<List: TaskList>(_ role: TaskKind.Role) -> [List] {
        topics.filter { $0.id.role == role }.map { tasks in
            var list = List()
            list.subtopologyId = tasks.id.subtopology.text
            list.partitions = tasks.partitions.map(\.rawValue)
            return list
        }
    }

    var count: Int { topics.reduce(0) { $0 + $1.partitions.count } }
}
