internal import ApusPrimitives

/// Remembers what has been worked out for the names of topics or fields.
///
/// Bound: it starts again when it has 4,096 names, and keeps none that is too long for a topic.
struct NameMemo<Value> {
    private var values: [ExactString: Value] = [:]

    mutating func value(for name: String, _ derive: () throws -> Value) rethrows -> Value {
        if let known = values[name.exact] { return known }
        let value = try derive()
        if values.count >= 4096 { values = [:] }
        if name.utf8.count < 250 { values[name.exact] = value }
        return value
    }
}
