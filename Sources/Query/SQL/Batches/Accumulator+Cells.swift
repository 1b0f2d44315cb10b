internal import CApusJSONMembers

extension Accumulator {
    /// A shortcut for counts, and for sums and extremes of numbers. If it returns false, the state is unchanged, and
    /// the caller has to add the cell's value in the usual way.
    @inline(__always) mutating func add(_ cell: ColumnCell, to aggregate: Aggregate) -> Bool {
        switch aggregate {
        case .count:
            if !cell.isNull { count &+= 1 }
            return true
        case .sum, .average:
            if cell.isInteger, case .integer(let sum) = value {
                let (next, overflow) = sum.addingReportingOverflow(cell.integer)
                if overflow { return false }
                value = .integer(next)
            } else if cell.isInteger || cell.isDouble, case .double(let sum) = value {
                value = .double(sum + (cell.isInteger ? Double(cell.integer) : cell.double))
            } else {
                return cell.isNull
            }
            count &+= 1
            return true
        // Few values are a new extreme, so only the others take the shortcut.
        case .minimum, .maximum:
            if cell.isInteger, case .integer(let kept) = value {
                return aggregate == .minimum ? cell.integer >= kept : cell.integer <= kept
            }
            if cell.isDouble, case .double(let kept) = value {
                return aggregate == .minimum ? cell.double >= kept : cell.double <= kept
            }
            return cell.isNull
        default: return false
        }
    }
}
