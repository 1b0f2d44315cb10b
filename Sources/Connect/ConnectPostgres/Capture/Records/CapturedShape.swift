/// A table as it was when its rows were written, as far as that is known.
struct CapturedShape {
    struct Column {
        let name: String
        let type: CapturedType
        /// Whether the old row of an update or a deletion has it.
        var isIdentity = false
        var isOptional = true
        var defaultExpression: String?
        /// The text of its value in the rows that the table had when it was added.
        var existingValue: String?
        /// Whether only a key has it.
        var isHidden = false
    }

    let name: CapturedName
    var columns: [Column]
    /// The names of the key's columns, in its order.
    var key: [String]
    var moneyDigits = 2
    /// The tables that it is a partition of, or inherits from.
    var ancestors: [String] = []
}
