package orders;

import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.springframework.stereotype.Component;

/** Stands for a payment provider, which declines some cards once and others always. */
@Component
class Payments {
    private final Set<String> tried = ConcurrentHashMap.newKeySet();

    void charge(String order, String card) {
        if (card.equals("expired") || card.equals("busy") && tried.add(order)) {
            throw new IllegalStateException("the card of " + order + " is " + card);
        }
    }
}
