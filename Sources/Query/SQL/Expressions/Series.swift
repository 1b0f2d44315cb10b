/// Elementary functions by their power series.
///
/// C libraries differ in the last digit, and all instances of a query must compute the same. The sums have twice a
/// double's precision, so a result is nearly always the nearest double.
enum Series {
    /// A number as the nearest double and the rest.
    private struct Wide {
        let high: Double
        let low: Double

        init(_ first: Double, _ second: Double = 0) {
            high = first + second
            let taken = high - first
            low = (first - (high - taken)) + (second - taken)
        }

        func plus(_ other: Wide) -> Wide {
            let sum = Wide(high, other.high)
            return Wide(sum.high, sum.low + low + other.low)
        }

        func times(_ other: Wide) -> Wide {
            let product = high * other.high
            let error = (-product).addingProduct(high, other.high)
            return Wide(product, error + high * other.low + low * other.high)
        }

        func over(_ other: Wide) -> Wide {
            let quotient = high / other.high
            return Wide(quotient, plus(other.times(Wide(-quotient))).high / other.high)
        }
    }

    private static let logarithmOfTwo = Wide(0.6931471805599453, 2.3190468138462996e-17)
    private static let rightAngle = Wide(.pi / 2, 6.123233995736766e-17)

    /// Each term is the one before it times `factor` and a fraction, which depends on twice the term's index.
    private static func sum(_ first: Wide, _ factor: Wide, fraction: (Double) -> (Double, Double))
        -> Wide
    {
        var (sum, term, index) = (first, first, 0.0)
        while abs(term.high) > abs(sum.high) * 0x1p-70 {
            index += 2
            let (above, below) = fraction(index)
            term = term.times(factor).times(Wide(above)).over(Wide(below))
            sum = sum.plus(term)
        }
        return sum
    }

    /// The angle is from -π to π.
    static func sine(_ angle: Double) -> Double {
        sum(Wide(angle), Wide(angle).times(Wide(angle))) { (-1, $0 * ($0 + 1)) }.high
    }

    /// The angle is from -π to π.
    static func cosine(_ angle: Double) -> Double {
        sum(Wide(1), Wide(angle).times(Wide(angle))) { (-1, $0 * ($0 - 1)) }.high
    }

    /// The number is from 0 to 1.
    static func arcsine(_ number: Double) -> Double {
        func ofSmall(_ sine: Wide) -> Wide {
            sum(sine, sine.times(sine)) { index in
                let odd = index - 1
                return (odd * odd, index * (index + 1))
            }
        }
        if number <= 0.5 { return ofSmall(Wide(number)).high }
        if number >= 1 { return rightAngle.high }
        // The series is slow near 1, so take half of the complementary angle.
        let square = (1 - number) / 2
        let root = square.squareRoot()
        let half = ofSmall(Wide(root, square.addingProduct(-root, root) / (2 * root)))
        return rightAngle.plus(half.times(Wide(-2))).high
    }

    static func exponential(_ number: Double) -> Double {
        guard abs(number) < 800 else { return number < 0 ? 0 : number * .infinity }
        return exponential(wide: Wide(number))
    }

    private static func exponential(wide: Wide) -> Double {
        let number = wide.high
        let doublings = (number / logarithmOfTwo.high).rounded()
        let rest = wide.plus(logarithmOfTwo.times(Wide(-doublings)))
        return Double(
            sign: .plus, exponent: Int(doublings), significand: sum(Wide(1), rest) { (2, $0) }.high)
    }

    static func logarithm(_ number: Double) -> Double {
        guard number > 0 else { return number == 0 ? -.infinity : .nan }
        return number.isFinite ? wideLogarithm(number).high : number
    }

    /// Both are finite and above zero.
    static func logarithm(_ number: Double, base: Double) -> Double {
        wideLogarithm(number).over(wideLogarithm(base)).high
    }

    /// The base is not negative.
    static func power(_ base: Double, _ exponent: Double) -> Double {
        if exponent == 0 || base == 1 { return 1 }
        let rough = exponent * logarithm(base)
        guard abs(rough) < 800, abs(exponent) < 1e30 else { return exponential(rough) }
        return exponential(wide: wideLogarithm(base).times(Wide(exponent)))
    }

    private static func wideLogarithm(_ number: Double) -> Wide {
        var (rest, doublings) = (number.significand, Double(number.exponent))
        if rest > 1.5 { (rest, doublings) = (rest / 2, doublings + 1) }
        let ratio = Wide(rest, -1).over(Wide(rest, 1))
        let ofRest = sum(ratio.plus(ratio), ratio.times(ratio)) { ($0 - 1, $0 + 1) }
        return ofRest.plus(logarithmOfTwo.times(Wide(doublings)))
    }
}
