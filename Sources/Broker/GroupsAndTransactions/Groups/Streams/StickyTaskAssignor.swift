internal import ApusPrimitives

/// Shares out the tasks of a streams group. The same problem always gets the same answer.
///
/// - Every task is active on one member, and members differ by at most one active task.
/// - Within that quota a task stays with its member, or else goes to a member that has its standby.
/// - A task with state has as many standbys as asked for, if there are enough processes. No process has
///   a task twice.
/// - What is left goes to the member with the fewest tasks, and among those to the least loaded process.
struct StickyTaskAssignor {
    struct Member {
        let process: ExactString
        /// Its last target.
        let current: Tasks
    }

    struct Subtopology {
        let id: ExactString
        let tasks: Int32
        let hasState: Bool
    }

    /// The members that had each task, by role.
    private var previous: [TaskKind.Role: [TaskID: [Int]]] = [:]
    private var loads: MemberLoads
    private var assigned: [[(TaskKind, [PartitionIndex])]]
    /// The processes that have been given each task, in either role.
    private var processes: [TaskID: [Int]] = [:]

    /// The target of each member, in the members' order.
    static func assign(_ subtopologies: [Subtopology], to members: [Member], standbys: Int)
        -> [Tasks]
    {
        if members.isEmpty { return [] }
        var assignor = StickyTaskAssignor(members)
        assignor.placeActive(tasks(of: subtopologies))
        assignor.placeStandbys(
            tasks(of: subtopologies.filter(\.hasState)),
            copies: min(standbys, assignor.loads.processCount - 1))
        return assignor.assigned.map { Tasks($0) }
    }

    private init(_ members: [Member]) {
        loads = MemberLoads(processes: members.map(\.process))
        assigned = members.map { _ in [] }
        for (index, member) in members.enumerated() {
            for (kind, partition) in member.current.all {
                let task = TaskID(subtopology: kind.subtopology, partition: partition)
                previous[kind.role, default: [:]][task, default: []].append(index)
            }
        }
    }

    /// By subtopology, so that dealing them out gives each member some of each.
    private static func tasks(of subtopologies: [Subtopology]) -> [TaskID] {
        subtopologies.flatMap { subtopology in
            (0..<subtopology.tasks).map {
                TaskID(subtopology: subtopology.id, partition: PartitionIndex($0))
            }
        }
    }

    /// By partition, so that a member over its quota keeps some of each subtopology.
    private static func interleaved(_ tasks: [TaskID]) -> [TaskID] {
        tasks.sorted { ($0.partition, $0.subtopology) < ($1.partition, $1.subtopology) }
    }

    private mutating func placeActive(_ tasks: [TaskID]) {
        // `spare` members have one task more than the quota.
        let quota = tasks.count / assigned.count
        var spare = tasks.count % assigned.count
        let interleaved = Self.interleaved(tasks)
        for role in [TaskKind.Role.active, .standby] {
            for task in interleaved where processes[task] == nil {
                guard let member = leastLoaded(previously: role, task),
                    loads[member] < quota + min(spare, 1)
                else { continue }
                if loads[member] == quota { spare -= 1 }
                give(task, to: member, as: .active)
            }
        }
        for task in tasks where processes[task] == nil {
            if let member = loads.least(outside: []) { give(task, to: member, as: .active) }
        }
    }

    private mutating func placeStandbys(_ tasks: [TaskID], copies: Int) {
        if copies <= 0 { return }
        let total = processes.count + tasks.count * copies
        let quota = (total + assigned.count - 1) / assigned.count
        func isShort(_ task: TaskID) -> Bool { processes[task, default: []].count <= copies }
        let interleaved = Self.interleaved(tasks)
        // A member that had to hand over an active task has the newest copy of its state.
        for role in [TaskKind.Role.active, .standby] {
            for task in interleaved {
                while isShort(task), let member = leastLoaded(previously: role, task),
                    loads[member] < quota
                {
                    give(task, to: member, as: .standby)
                }
            }
        }
        for task in tasks {
            while isShort(task), var member = loads.least(outside: processes[task] ?? []) {
                // Processes may force a member over the quota. Moving its copy helps nobody then.
                if let holder = leastLoaded(previously: .standby, task),
                    loads[member] >= min(loads[holder], quota)
                {
                    member = holder
                }
                give(task, to: member, as: .standby)
            }
        }
    }

    /// Of the members that had the task in the role, and whose process has not been given it.
    private func leastLoaded(previously role: TaskKind.Role, _ task: TaskID) -> Int? {
        let taken = processes[task] ?? []
        return previous[role]?[task]?.filter { !taken.contains(loads.process[$0]) }
            .min { loads[$0] < loads[$1] }
    }

    private mutating func give(_ task: TaskID, to member: Int, as role: TaskKind.Role) {
        assigned[member].append((TaskKind(role, task.subtopology), [task.partition]))
        processes[task, default: []].append(loads.process[member])
        loads.add(to: member)
    }
}

/// How many tasks members and processes have. Both are numbered from 0, and kept in the order of their loads.
private struct MemberLoads {
    /// Of each member.
    let process: [Int]
    private var counts: [Int]
    private var totals: [Int]
    /// The members of each process, the least loaded first.
    private var members: [[Int]] = []
    /// The processes, ascending by `rank`.
    private var order: [Int]

    init(processes names: [ExactString]) {
        var numbers: [ExactString: Int] = [:]
        for (member, name) in names.enumerated() {
            if numbers[name] == nil {
                numbers[name] = members.count
                members.append([])
            }
            members[numbers[name, default: 0]].append(member)
        }
        process = names.map { numbers[$0, default: 0] }
        (counts, totals) = (names.map { _ in 0 }, members.map { _ in 0 })
        order = Array(members.indices)
    }

    var processCount: Int { members.count }

    subscript(member: Int) -> Int { counts[member] }

    func least(outside processes: [Int]) -> Int? {
        order.first { !processes.contains($0) }.map { members[$0][0] }
    }

    mutating func add(to member: Int) {
        let own = process[member]
        order.remove(at: place(ofProcess: own))
        members[own].remove(at: place(ofMember: member))
        counts[member] += 1
        totals[own] += 1
        members[own].insert(member, at: place(ofMember: member))
        order.insert(own, at: place(ofProcess: own))
    }

    private func rank(_ process: Int) -> (Int, Double, Int) {
        let mean = Double(totals[process]) / Double(members[process].count)
        return (counts[members[process][0]], mean, process)
    }

    private func place(ofProcess process: Int) -> Int {
        let own = rank(process)
        return lowerBound(order.count) { rank(order[$0]) < own }
    }

    private func place(ofMember member: Int) -> Int {
        let peers = members[process[member]]
        return lowerBound(peers.count) { (counts[peers[$0]], peers[$0]) < (counts[member], member) }
    }
}
