/// How one of the aggregates that only finite queries have was written.
///
/// Its operands are its arguments, then the keys of its ORDER BY, and last the condition of its FILTER. For a
/// percentile, the arguments are the value and the fraction.
struct Statistic: Hashable {
    enum Measure: String, CaseIterable {
        case median = "MEDIAN"
        case continuousPercentile = "PERCENTILE_CONT"
        case discretePercentile = "PERCENTILE_DISC"
        case mode = "MODE"
        case sampleDeviation = "STDDEV_SAMP"
        case deviation = "STDDEV_POP"
        case sampleVariance = "VAR_SAMP"
        case variance = "VAR_POP"
        case array = "ARRAY_AGG"
        case string = "STRING_AGG"
        case every = "BOOL_AND"
        case some = "BOOL_OR"
        case object = "JSONB_OBJECT_AGG"
        case correlation = "CORR"
        case covariance = "COVAR_POP"
        case sampleCovariance = "COVAR_SAMP"
        case slope = "REGR_SLOPE"
        case intercept = "REGR_INTERCEPT"
        /// These two stand for a call with DISTINCT.
        case sum = "SUM"
        case average = "AVG"

        static let synonyms: KeyValuePairs<String, Measure> = [
            "STDDEV": .sampleDeviation, "VARIANCE": .sampleVariance, "EVERY": .every,
            "JSON_AGG": .array, "JSONB_AGG": .array, "JSON_OBJECT_AGG": .object,
        ]

        var isPercentile: Bool { self == .continuousPercentile || self == .discretePercentile }
        var isOfTwoNumbers: Bool {
            [.correlation, .covariance, .sampleCovariance, .slope, .intercept].contains(self)
        }
        var argumentCount: Int {
            isPercentile || isOfTwoNumbers || self == .string || self == .object ? 2 : 1
        }
    }

    struct Direction: Hashable {
        let isDescending: Bool
        let putsNullsFirst: Bool
    }

    let measure: Measure
    var isDistinct = false
    /// One for each key. A percentile and a mode have one for the value, and no key.
    var directions: [Direction] = []
    var hasFilter = false

    /// For messages.
    var title: String { measure.rawValue + (isDistinct ? "(DISTINCT …)" : "") }
}

/// The target of `::`.
enum Coercion: Hashable {
    case type(SQLType)
    /// A timestamp whose text is expected to have an offset.
    case instant
    case smallInteger
    /// A decimal with as many places as the number needs.
    case numeric
    /// A string that is cut after so many characters.
    case text(length: Int)
    case interval
}

extension Expression {
    var statistic: Statistic? {
        if case .statistic(let statistic) = kind { statistic } else { nil }
    }
}
