internal import ApusPrimitives

/// Reads settings from Kafka's properties, and notices names that nobody asked for.
///
/// Each method changes its target only if the property is given, and throws `invalidSettings` for
/// a value that it cannot read.
struct PropertyReader {
    private var unread: [String: String]
    private var asked: [String] = []
    private let given: [String: String]

    init(_ properties: [String: String]) { (given, unread) = (properties, properties) }

    /// The value without blanks around it. A name may be read more than once.
    mutating func text(_ name: String) -> String? {
        asked.append(name)
        unread[name] = nil
        guard var text = given[name]?.drop(while: \.isWhitespace) else { return nil }
        while text.last?.isWhitespace == true { text.removeLast() }
        return String(text)
    }

    mutating func read(_ name: String, into target: inout String) { target = text(name) ?? target }

    /// An empty value is nil.
    mutating func read(_ name: String, into target: inout String?) {
        if let text = text(name) { target = text.isEmpty ? nil : text }
    }

    mutating func read(_ name: String, into target: inout Bool) throws {
        try read(name, into: &target, among: ["true": true, "false": false])
    }

    mutating func read(
        _ name: String, into target: inout Int, in range: ClosedRange<Int> = 0...Int.max
    ) throws {
        guard let text = text(name) else { return }
        guard let number = Int(text), range.contains(number) else {
            let bounds =
                range.upperBound == .max
                ? "of at least \(range.lowerBound)"
                : "from \(range.lowerBound) to \(range.upperBound)"
            throw Self.invalid(name, text, expected: "a whole number \(bounds)")
        }
        target = number
    }

    /// The value is in milliseconds.
    mutating func read(_ name: String, into target: inout Duration) throws {
        var number = -1
        try read(name, into: &number)
        if number >= 0 { target = .milliseconds(number) }
    }

    /// The value is in milliseconds. Java writes "never" as -1, and librdkafka as 0.
    mutating func read(_ name: String, into target: inout Duration?) throws {
        guard text(name) != nil else { return }
        var number = 0
        try read(name, into: &number, in: -1...Int.max)
        target = number > 0 ? .milliseconds(number) : nil
    }

    /// - Parameter choices: by their names in lower case.
    mutating func read<Choice>(
        _ name: String, into target: inout Choice, among choices: KeyValuePairs<String, Choice>
    ) throws {
        guard let text = text(name) else { return }
        guard let choice = choices.first(where: { $0.key == text.lowercased() }) else {
            let names = choices.map(\.key).joined(separator: ", ")
            throw Self.invalid(name, text, expected: "one of \(names)")
        }
        target = choice.value
    }

    /// Removes and returns the unread properties whose names pass the test.
    mutating func take(where isMeant: (String) -> Bool) -> [String: String] {
        let taken = unread.filter { isMeant($0.key) }
        for name in taken.keys { unread[name] = nil }
        return taken
    }

    /// Throws if a property was never asked for. The error leaves out its value, which may be secret.
    func finish() throws {
        guard let name = unread.keys.min() else { return }
        let advice = NearestName.find(name, among: asked).map { "; did you mean \($0)?" } ?? ""
        throw KafkaError(.invalidSettings, "\(name) is not a setting of this client\(advice)")
    }

    static func invalid(_ name: String, _ text: String, expected: String) -> KafkaError {
        KafkaError(.invalidSettings, "\(name)=\(text): \(expected) expected")
    }
}
