/// That a part of a reader's node accepts all values of a writer.
struct JSONClaim: Hashable {
    enum Part: Hashable {
        case whole
        /// The keywords other than references and combinations.
        case own
        /// The same. What the writer's own keywords do not promise, each of its alternatives may.
        case ownOrCases
        case choice(Int)
        case not
        case contains
        case condition
        /// `contains` or the condition, as one node of the writer has the same.
        case containsLike(Int)
        case conditionLike(Int)
        /// Both `then` and `else`, so that the test does not matter.
        case bothOutcomes
    }

    var part: Part
    var reader: Int
    var writer: JSONValueSet
    /// If set, the claim is made for each branch of this choice of the writer.
    var cases: JSONValueSet.Choice?
    /// Whether the two schemas have changed places, as they do under `not`.
    var isReversed = false

    func with(_ part: Part) -> JSONClaim {
        JSONClaim(part: part, reader: reader, writer: writer, isReversed: isReversed)
    }

    /// That the whole of `node` accepts `values`.
    func asking(_ node: Int, toAccept values: JSONValueSet, reversing: Bool = false) -> JSONClaim {
        JSONClaim(part: .whole, reader: node, writer: values, isReversed: isReversed != reversing)
    }
}

/// The values that a writer may put in one place: those that fit all of `members`.
struct JSONValueSet: Hashable {
    struct Choice: Hashable {
        let node: Int
        let index: Int
    }

    /// Ascending, and with all their conjuncts.
    var members: [Int] = []
    /// The choices of members that a claim may still take apart.
    var choices: [Choice] = []
    /// What the members' `type` allows. nil if none has that keyword.
    var kinds: JSONKinds?

    var isEmpty: Bool { kinds?.isEmpty == true }

    func allows(_ wanted: JSONKinds) -> Bool { kinds?.isDisjoint(with: wanted) != true }
}

/// What a claim rests on.
struct JSONGrounds {
    struct Part {
        let claim: JSONClaim
        /// The property or position that it is about, if it is not about the same value.
        var step: String?
        /// What to report if it fails, in place of its own findings.
        var finding: JSONFinding?
    }

    /// Any of these refutes the claim.
    var findings: [JSONFinding] = []
    var claims: [Part] = []
    /// Whether one of `claims` is enough. Otherwise all must hold.
    var needsOne = false
    /// What to report if one is enough and none holds.
    var otherwise: JSONFinding?

    init() {}

    init(all claims: [JSONClaim]) { self.claims = claims.map { Part(claim: $0) } }

    init(oneOf claims: [JSONClaim], otherwise: JSONFinding? = nil) {
        self.init(all: claims)
        (needsOne, self.otherwise) = (true, otherwise)
    }
}

/// A problem whose path is not known yet.
struct JSONFinding {
    let rule: String
    let message: String
    let remedy: String
    var step: String?

    func problem(at path: String) -> CompatibilityProblem {
        CompatibilityProblem(
            rule, at: step.map { "\(path)/\($0.abridged)" } ?? path, message, remedy: remedy)
    }
}
