package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Disabled;
import org.junit.jupiter.api.MethodOrderer;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestMethodOrder;

/** One test for each outcome that Elenchus must tell apart under JUnit. */
@TestMethodOrder(MethodOrderer.MethodName.class)
class ShopTest {
    @BeforeEach
    void open() {
        Shop.open();
    }

    @Test
    void pass() {
        assertTrue(Shop.count("pass") > 0);
    }

    @Test
    @Disabled
    void skip() {}

    @Test
    void assertion() {
        assertEquals(0, Shop.count("assertion"));
    }

    @Test
    void lostConnection() {
        assertTrue(Shop.count("lost") > 0);
    }

    @Test
    void programmingError() {
        Shop.total(null);
    }

    @Test
    void serverError() {
        assertEquals(200, 503);
    }

    @Test
    void wrongAmount() {
        assertEquals(400, 500, "the total of order 201");
    }
}
