/// The calls with OVER of one query. Their results are appended to each row, with the first call's at the very end.
struct WindowPlan {
    /// An order of the rows, which calls with the same keys share. Its numbers are indexes into `inputs`.
    struct WindowOrder {
        let written: WrittenWindow
        /// Whether the key has been made a time, because a frame measures it with an interval.
        let measure: FrameMeasure?
        let partition: [Int]
        let keys: [Int]
    }

    /// What the offsets of a RANGE frame are.
    enum FrameMeasure { case number, interval }

    enum WindowWork {
        case function(WindowFunction)
        case aggregate(AggregateCall)
    }

    struct PlannedCall {
        let written: Expression
        let work: WindowWork
        /// These are indexes into `inputs`.
        let arguments: [Int]
        /// This is an index into `orders`.
        let order: Int
        let frame: WindowFrame
        /// Each is null if its edge has no offset, and is never negative.
        let startOffset: SQLValue, endOffset: SQLValue
    }

    /// These are computed once for each row, when it arrives.
    var inputs: [Clause] = []
    var orders: [WindowOrder] = []
    var calls: [PlannedCall] = []
}
