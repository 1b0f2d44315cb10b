internal import ApusPrimitives

/// The sums for statistics of two numbers. They are updated by Welford's method, as those of a variance are.
struct PairedMoments {
    private var count = 0.0
    private var meanX = 0.0
    private var meanY = 0.0
    private var squaresX = 0.0
    private var squaresY = 0.0
    private var products = 0.0

    mutating func add(y: Double, x: Double) {
        let distanceX = x - meanX
        let distanceY = y - meanY
        count += 1
        meanX += distanceX / count
        meanY += distanceY / count
        squaresX += distanceX * (x - meanX)
        squaresY += distanceY * (y - meanY)
        products += distanceX * (y - meanY)
    }

    /// It is null where it would divide by zero.
    func result(of measure: Statistic.Measure) -> SQLValue {
        let divisor =
            switch measure {
            case .correlation: (squaresX * squaresY).squareRoot()
            case .covariance: count
            case .sampleCovariance: count - 1
            default: squaresX
            }
        guard divisor != 0 else { return .null }
        return .double(
            measure == .intercept ? meanY - products / divisor * meanX : products / divisor)
    }
}

extension SQLValue {
    /// What JSONB_OBJECT_AGG gives for its keys and values. The last value of a key is kept.
    init(objectOfPairs pairs: [[SQLValue]]) {
        let values = Dictionary(pairs.map { ($0[0].plainText.exact, $0[1]) }) { $1 }
        let members = values.map { SQLMember($0.key.text, $0.value) }
        self = .object(members.sorted { $0.name.precedesAsJSONKey($1.name) })
    }
}
