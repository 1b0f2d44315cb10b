internal import ApusCatalogs
internal import ApusConnectData
internal import ApusConnectors
internal import ApusJSONText
internal import ApusPrimitives

/// One connector as Kafka Connect's routes show it. Performs no I/O.
///
/// A source has one task. A sink has one for each instance that has partitions. A stopped connector has none.
struct ConnectorView {
    struct TaskView {
        var state: String
        let worker: String
        var status: ConnectorStatus?
    }

    let connector: StoredConnector
    private(set) var tasks: [TaskView]
    /// That of the task which is worst off.
    private var summary: TaskView
    private let retainedBytes: Int64?

    /// - Parameters:
    ///   - worker: what is shown if no instance works on the connector.
    ///   - retainedBytes: likewise.
    init(
        _ connector: StoredConnector, reports: [CatalogReport<ConnectorStatus>] = [],
        worker: String,
        retainedBytes: Int64? = nil
    ) {
        self.retainedBytes = retainedBytes
        self.connector = connector
        let found = connector.statuses(in: reports)
        // An instance that is still joining the group would otherwise hide one that works.
        let busy = found.filter { ![.standby, .starting].contains($0.status.state) }.map {
            TaskView(state: Self.name(of: $0.status.state), worker: $0.instance, status: $0.status)
        }
        let idle = connector.target == .running ? "UNASSIGNED" : connector.target.rawValue
        summary = busy.first ?? TaskView(state: idle, worker: found.first?.instance ?? worker)
        if busy.isEmpty, connector.target == .stopped {
            tasks = []
        } else if busy.isEmpty || connector.isSource {
            tasks = [summary]
        } else {
            tasks = busy.sorted { $0.worker < $1.worker }
        }
    }

    private static func name(of state: ConnectorStatus.State) -> String {
        switch state {
        case .failed: "FAILED"
        case .retrying: "RESTARTING"
        case .running: "RUNNING"
        case .starting, .standby: "UNASSIGNED"
        }
    }

    var hasFailed: Bool { summary.status?.state == .failed }

    /// As it is shown in the response to a restart.
    var restarting: Self {
        var view = self
        view.summary = TaskView(state: "RESTARTING", worker: summary.worker)
        view.tasks = tasks.map { TaskView(state: "RESTARTING", worker: $0.worker) }
        return view
    }

    var info: JSONValue {
        [
            "name": .string(connector.name), "config": connector.settings.json,
            "tasks": .array(tasks.indices.map(taskID)), "type": type,
        ]
    }

    var status: JSONValue {
        [
            "name": .string(connector.name), "connector": .object(members(of: summary)),
            "tasks": .array(tasks.indices.map(status(ofTask:))), "type": type,
        ]
    }

    var taskSettings: JSONValue {
        .array(tasks.indices.map { ["id": taskID($0), "config": connector.settings.json] })
    }

    /// The members after `trace` are not Kafka Connect's.
    func status(ofTask number: Int) -> JSONValue {
        var result: JSONMembers = ["id": .integer(number)]
        for member in members(of: tasks[number]) { result[member.name] = member.value }
        if let status = tasks[number].status {
            result["warnings"] = .array(status.warnings.map(JSONValue.string))
            result["records"] = .integer(status.records)
            result["records_set_aside"] = .integer(status.setAside)
        }
        let retained = tasks[number].status?.retainedBytes ?? retainedBytes
        result["retained_bytes"] = retained.map(JSONValue.integer)
        return .object(result)
    }

    private var type: JSONValue { connector.isSource ? "source" : "sink" }

    private func taskID(_ number: Int) -> JSONValue {
        ["connector": .string(connector.name), "task": .integer(number)]
    }

    private func members(of task: TaskView) -> JSONMembers {
        var result: JSONMembers = [
            "state": .string(task.state), "worker_id": .string(task.worker),
            "version": .string(Release.version),
        ]
        result["trace"] = task.status?.trace.map(JSONValue.string)
        return result
    }
}
