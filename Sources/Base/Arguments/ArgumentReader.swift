/// Reads a command line from left to right, and tells options from operands.
///
/// The caller knows which options have a value, and asks for it. A value may begin with a dash.
/// A dash by itself is an operand.
package struct ArgumentReader {
    package enum Syntax: Sendable {
        /// `--name=value` and `-nvalue` attach a value, and everything after `--` is an operand.
        case getopt
        /// The whole argument is the option's name, so `--` is an option too. Only the options in `attaching`
        /// may also be written as `--name=value`.
        case wholeWords(attaching: [String])
    }

    package enum Argument: Equatable, Sendable {
        /// The name, with its dashes.
        case option(String)
        case operand(String)
    }

    private let syntax: Syntax
    private var rest: ArraySlice<String>
    private var hasOptionsEnded = false
    /// The name of the latest option.
    private var name = ""
    /// The latest option or operand, as it was written.
    package private(set) var word = ""
    /// The value that is attached to the latest option.
    private(set) var attached: String?

    /// - Parameter arguments: without the program's own name.
    package init(_ arguments: some Sequence<String>, syntax: Syntax = .wholeWords(attaching: [])) {
        rest = Array(arguments)[...]
        self.syntax = syntax
    }

    package mutating func next() -> Argument? {
        if case .getopt = syntax, !hasOptionsEnded, rest.first == "--" {
            rest.removeFirst()
            endOptions()
        }
        guard let argument = rest.popFirst() else { return nil }
        (word, name, attached) = (argument, argument, nil)
        if hasOptionsEnded || !word.hasPrefix("-") || word == "-" { return .operand(word) }
        let parts = Option.split(word)
        if case .wholeWords(let attaching) = syntax, !attaching.contains(parts.name) {
            return .option(word)
        }
        (name, attached) = (parts.name, parts.value)
        return .option(name)
    }

    /// Makes all remaining arguments operands.
    mutating func endOptions() { hasOptionsEnded = true }

    /// Takes the value of the latest option. Returns nil if the command line ends without one.
    package mutating func value() -> String? { attached.take() ?? rest.popFirst() }

    /// Takes the value of the latest option through `parse`, which returns nil for what it does not understand.
    package mutating func value<Value>(
        expecting what: String, _ parse: (String) -> Value?
    ) throws(UsageError) -> Value {
        let text = try text(what)
        guard let value = parse(text) else { throw UsageError(name, text, expecting: what) }
        return value
    }

    /// Takes the value of the latest option, which must have one.
    package mutating func text(_ what: String) throws(UsageError) -> String {
        guard let text = value() else { throw UsageError(reason: "\(name) needs a value: \(what)") }
        return text
    }

    /// Takes the value of the latest option as an integer.
    package mutating func number<Number: FixedWidthInteger>(
        from minimum: Number? = nil
    ) throws(UsageError) -> Number {
        try value(expecting: minimum.map { "a number from \($0)" } ?? "a number") { text in
            Number(text).flatMap { $0 >= minimum ?? .min ? $0 : nil }
        }
    }

    /// The error for a latest argument that the caller has no use for.
    package var unknown: UsageError { UsageError(reason: "unknown argument '\(word)'") }
}
