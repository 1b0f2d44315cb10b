internal import ApusConnectData
internal import ApusJSONText
internal import ApusPrimitives

/// A new row of the table in `signal.data.collection`. Its columns are an ID, a type, and data as JSON.
struct CaptureSignal {
    private static let mostFilterBytes = 8192

    private let id: String
    private let type: String
    private let data: String

    init(_ cells: [CapturedCell]) {
        func text(_ index: Int) -> String {
            guard index < cells.count, case .text(let bytes) = cells[index] else { return "" }
            return bytes.text ?? ""
        }
        id = String(text(0).prefix(100))
        type = text(1)
        data = text(2)
    }

    /// Changes the position's snapshots. A signal that cannot be obeyed is a warning.
    func apply(to progress: CaptureProgress) {
        do {
            switch type {
            case "execute-snapshot": try execute(JSONValue(parsing: data), progress)
            case "stop-snapshot":
                let json: JSONValue = data.isEmpty ? [:] : try JSONValue(parsing: data)
                let isForAll = json["data-collections"]?.elements?.isEmpty != false
                let stores = Set(isForAll ? [] : try orders(json, progress).map(\.store.id))
                progress.position.snapshots.queue.removeAll {
                    isForAll || stores.contains($0.store)
                }
                if progress.position.snapshots.queue.isEmpty {
                    progress.position.snapshots.isPaused = false
                }
            case "pause-snapshot": progress.position.snapshots.isPaused = true
            case "resume-snapshot": progress.position.snapshots.isPaused = false
            case "log":
                let message = try JSONValue(parsing: data)["message"]?.text ?? ""
                return progress.context.inform("the signal \(id) says: \(message)")
            // Debezium writes these for itself.
            case "snapshot-window-open", "snapshot-window-close": return
            default: throw ConnectError(.record, "its type \(type.prefix(100)) is not supported")
            }
            progress.context.inform("obeys the signal \(id), \(type)")
        } catch { progress.context.warn("the signal \(id) is not obeyed: \(error)") }
    }

    private func execute(_ json: JSONValue, _ progress: CaptureProgress) throws {
        let conditions = try (json["additional-conditions"]?.elements ?? []).map { each in
            guard let tables = each["data-collection"]?.text, let filter = each["filter"]?.text
            else {
                throw ConnectError(
                    .record, "each additional condition needs data-collection and filter")
            }
            return (tables: try Self.pattern(tables), filter: filter)
        }
        var snapshots = progress.position.snapshots
        for order in try orders(json, progress) {
            let filter =
                conditions.first { order.isNamed(by: $0.tables) }?.filter
                ?? json["additional-condition"]?.text ?? ""
            guard filter.utf8.count <= Self.mostFilterBytes else {
                throw ConnectError(.record, "a filter may have \(Self.mostFilterBytes) bytes")
            }
            guard snapshots.add(order.store.id, filter: filter.isEmpty ? nil : filter) else {
                throw ConnectError(
                    .record, "at most \(RequestedSnapshots.limit) snapshots may wait")
            }
        }
        progress.position.snapshots = snapshots
        if snapshots.isPaused {
            progress.context.warn("the signal \(id) waits for a signal resume-snapshot")
        }
    }

    /// The captured tables that `data-collections` names. A partitioned table stands for its partitions.
    private func orders(_ json: JSONValue, _ progress: CaptureProgress) throws -> [CopyOrder] {
        let sources = json["data-collections"]?.elements?.compactMap(\.text) ?? []
        if sources.isEmpty { throw ConnectError(.record, "its data needs data-collections") }
        var found: Set<UInt32> = []
        for source in sources {
            let pattern = try Self.pattern(source)
            let matching = progress.published.filter { $0.isNamed(by: pattern) }
            if matching.isEmpty {
                progress.context.warn(
                    "\(source.prefix(200)) in the signal \(id) matches no captured table")
            }
            found.formUnion(matching.map(\.store.id))
        }
        return progress.published.filter { found.contains($0.store.id) }
    }

    /// A name may be in double quotes.
    private static func pattern(_ source: String) throws -> NamePattern {
        try NamePattern("(?i)" + source.filter { $0 != "\"" })
    }
}
