import ApusReplication
import Testing

@Suite("A map with numbered places") struct PlacedMapTests {
    @Test("agrees with a dictionary, and keeps each key in its place")
    func likeDictionary() {
        var (map, model) = (PlacedMap<Int, Int>(), [Int: (place: Int, value: Int)]())
        var state: UInt64 = 1
        for step in 0..<5000 {
            state = state &* 6_364_136_223_846_793_005 &+ 1
            let key = Int(state >> 40) % 12
            switch (state >> 60) % 4 {
            case 0:
                let place = map.insert(step, forKey: key)
                #expect(place < 12 && place == model[key]?.place ?? place)
                model[key] = (place, step)
            case 1:
                let removed = map.removeValue(forKey: key)
                #expect(removed == model[key]?.value)
                model[key] = nil
            default:
                let (place, value) = (map.place(of: key), map[key])
                #expect(place == model[key]?.place && value == model[key]?.value)
            }
            #expect(map.values == model.values.sorted { $0.place < $1.place }.map(\.value))
        }
    }
}
