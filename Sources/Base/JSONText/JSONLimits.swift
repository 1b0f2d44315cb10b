/// What a reader accepts.
package struct JSONLimits: Sendable {
    /// What happens if an object has two members with one name.
    package enum RepeatedNames: Sendable {
        case lastWins, refused
    }

    /// No `depth` allows more: reading, writing, comparing and freeing a value all recurse.
    static let greatestDepth = 512

    /// The length of a document, or of each value in a sequence.
    package var bytes: Int
    /// How many arrays and objects may lie in each other.
    package var depth: Int
    /// How many values a document may have, at all levels together.
    package var values: Int
    package var repeatedNames: RepeatedNames
    /// Also accepts what sloppy writers produce: control characters in strings, and as a number
    /// whatever `Double` reads, such as `NaN` and `007`.
    package var isLenient: Bool
    /// Refuses a string that is not `isStreamSafe`. For callers that compare with `String`'s `==`.
    package var refusesRunsOfMarks: Bool

    package init(
        bytes: Int = 64 << 20, depth: Int = 100, values: Int = 1_000_000,
        repeatedNames: RepeatedNames = .lastWins, isLenient: Bool = false,
        refusesRunsOfMarks: Bool = false
    ) {
        self.bytes = bytes
        self.depth = depth
        self.values = values
        self.repeatedNames = repeatedNames
        self.isLenient = isLenient
        self.refusesRunsOfMarks = refusesRunsOfMarks
    }

    /// For small documents from strangers, such as tokens.
    package static let guarded = JSONLimits(depth: 31, refusesRunsOfMarks: true)
    /// For documents that other programs wrote, whose readers may be less strict than this one.
    package static let forgiving = JSONLimits(isLenient: true, refusesRunsOfMarks: true)
}
