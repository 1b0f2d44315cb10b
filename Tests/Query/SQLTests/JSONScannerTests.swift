import ApusPrimitives
import ApusSQL
import Testing

@Suite("The JSON scanner of batches")
struct JSONScannerTests {
    private let object =
        #"{"a":-12,"é":"x\"y\\","c":[1,{"d":[]},"]}"],"e":{"f":null} , "g" : 2.5e-3,"h":"日本","i":false}"#

    private func check(_ text: Bytes) -> ScannerCheck.Outcome {
        ScannerCheck.run(on: text, after: Bytes(object))
    }

    @Test("its forms agree with the row evaluator wherever a member lies in the 64 bytes")
    func everyPlace() {
        for length in 0..<140 {
            let padding = String(repeating: "p", count: length)
            for text in [
                #"{"p":"\#(padding)",\#(object.dropFirst())"#, #"{"p":"\#(padding)"}"#,
                #"{"p":"\#(padding)\\"}"#,
                String(repeating: " ", count: length) + object + "\n",
            ] {
                #expect(check(Bytes(text)) == .accepted, "\(text)")
            }
        }
    }

    @Test("a record that is cut off anywhere is declined")
    func cutOff() {
        let bytes = Array(object.utf8)
        for count in bytes.indices {
            #expect(check(Bytes(Array(bytes[..<count]))) == .declined)
        }
    }

    @Test("no changed byte makes it disagree")
    func changedBytes() {
        var accepted = 0
        for index in 0..<object.utf8.count {
            for byte in Array(#""\{}[],: 0.e-"#.utf8) + [0, 0x80, 0xc0, 0xed, 0xff] {
                var bytes = Array(object.utf8)
                bytes[index] = byte
                let outcome = check(Bytes(bytes))
                if outcome == .accepted {
                    accepted += 1
                } else {
                    #expect(outcome == .declined, "\(index) \(byte)")
                }
            }
        }
        #expect(accepted > 100)
    }

    @Test(
        "what is not strict JSON, or has a doubtful member, is declined",
        arguments: [
            "", "}", "[]", #"{"a":1,}"#, #"{"a":01}"#, #"{"a":1.}"#, #"{"a":NaN}"#, #"{"a":truex}"#,
            #"{"a":[1,]}"#,
            #"{"a":[1}"#, #"{"a":{"b":1}"#, #"{"a":1}}"#, #"{"a":"x}"#, #"{"a":"x\}"#,
            #"{"a":1,"a":2}"#,
            #"{"\u0061":1}"#,
            #"{"a":\#(String(repeating: "[", count: 70))\#(String(repeating: "]", count: 70))}"#,
        ])
    func declined(text: String) { #expect(check(Bytes(text)) == .declined) }

    @Test("numbers of any length are rounded as the row evaluator rounds them")
    func numbers() {
        var dice = Dice(seed: 1)
        let edges = [
            "9223372036854775807", "-9223372036854775808", "9223372036854775808", "-0", "-0.0",
            "9007199254740993.0",
        ]
        let drawn = (0..<3000).map { _ in
            let whole = dice.pick(["0", "-0", "\(dice.below(1000))", "\(dice.below(1 << 60))"])
            return whole + "." + (0...dice.below(20)).map { _ in "\(dice.below(10))" }.joined()
        }
        for number in edges + drawn {
            #expect(check(Bytes(#"{"a":\#(number)}"#)) == .accepted, "\(number)")
        }
    }
}
