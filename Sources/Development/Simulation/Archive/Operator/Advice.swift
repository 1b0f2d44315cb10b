/// A step that a message of Apus asks the operator to take, or that the operator takes by the manual.
enum Advice: Hashable {
    case resume
    /// Without a catalog's number, it takes the newest.
    case restore(folder: String?, catalog: Int64? = nil)
    /// Without a topic, it takes all.
    case verify(topic: String?)
    case skipLost(topic: String?)
    case recreate
    case deleteTopics
    case useEmptyDisks
    case createBucket
    /// A command that the operator has not been taught.
    case unknown(String)

    private static let phrases: [(words: String, advice: Advice)] = [
        ("delete the topics", .deleteTopics), ("on empty ones", .useEmptyDisks),
        ("on empty log directories", .useEmptyDisks), ("does not exist; create it", .createBucket),
    ]

    /// The steps that the sentence names, in its order.
    static func all(in sentence: String) -> [Advice] {
        let words = sentence.split(separator: " ")
        return words.indices.compactMap { place in
            if words[place...].starts(with: ["apus", "archive"]) {
                return Advice(command: words[(place + 2)...])
            }
            let rest = words[place...].prefix(6).joined(separator: " ")
            return phrases.first { rest.hasPrefix($0.words) }?.advice
        }
    }

    /// nil for a command that only shows something.
    private init?(command: ArraySlice<Substring>) {
        let words = command.flatMap { $0.split { "=,;.:()".contains($0) } }.map(String.init)
        func value(of option: String) -> String? { words.drop { $0 != option }.dropFirst().first }
        switch words.first {
        case nil, "status": return nil
        case "resume": self = .resume
        case "restore": self = .restore(folder: value(of: "--folder"))
        case "verify": self = .verify(topic: value(of: "--topic"))
        case "skip-lost": self = .skipLost(topic: value(of: "--topic"))
        case "recreate": self = .recreate
        case let word?: self = .unknown(word)
        }
    }

    /// Whether it only makes way for the command that was refused.
    var isPreparation: Bool { self == .deleteTopics || self == .useEmptyDisks }
}
