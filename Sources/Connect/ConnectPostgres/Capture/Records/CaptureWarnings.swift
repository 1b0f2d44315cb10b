internal import ApusConnectData
internal import ApusPrimitives

/// Gives each warning once, although tables are described and reviewed again and again. Used by one task.
///
/// Bound: it forgets them when it has 10,000.
final class CaptureWarnings {
    private let report: (String) -> Void
    private var given: Set<ExactString> = []

    init(_ report: @escaping (String) -> Void) { self.report = report }

    func warn(_ sentence: String) {
        if given.count >= 10_000 { given = [] }
        if given.insert(sentence).inserted { report(sentence) }
    }

    /// One warning for several tables, because the status has room for only a few.
    func warn(_ sentence: String, tables: [CapturedName]) {
        if tables.isEmpty { return }
        warn("\(sentence): \(tables.map(\.description).joined(separator: ", "))")
    }
}
