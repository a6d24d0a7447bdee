package delayscheduler.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.lang.reflect.Constructor;
import java.lang.reflect.Method;
import java.net.URL;
import java.net.URLClassLoader;
import org.junit.jupiter.api.Test;

class JpaTest {
    /** Loads the starter again, for an application that has none of the optional libraries. */
    private static final class WithoutJpa extends URLClassLoader {
        WithoutJpa() {
            super(new URL[] {Jpa.class.getProtectionDomain().getCodeSource().getLocation()}, Jpa.class.getClassLoader());
        }

        @Override
        protected Class<?> loadClass(String name, boolean resolve) throws ClassNotFoundException {
            if (name.matches("(jakarta\\.(transaction|persistence)|org\\.hibernate|org\\.springframework\\.orm)\\..*")) {
                throw new ClassNotFoundException(name);
            }
            Class<?> loaded = findLoadedClass(name);
            if (loaded != null) {
                return loaded;
            }
            return name.startsWith("delayscheduler.spring.") ? findClass(name) : super.loadClass(name, resolve);
        }
    }

    @Test
    void commitNeedsNeitherJpaNorJta() throws Exception {
        try (WithoutJpa loader = new WithoutJpa()) {
            assertThrows(ClassNotFoundException.class, () -> loader.loadClass("jakarta.transaction.Synchronization"));
            Class<?> type = loader.loadClass(WritesAtCommit.class.getName());
            Constructor<?> constructor = type.getDeclaredConstructor();
            Method commit = loader.loadClass(Jpa.class.getName()).getDeclaredMethod("sendAfterFlush", Object.class, type);
            Method isSent = type.getDeclaredMethod("isSent");
            constructor.setAccessible(true);
            commit.setAccessible(true);
            isSent.setAccessible(true);
            Object writes = constructor.newInstance();

            commit.invoke(null, new Object(), writes);

            assertEquals(true, isSent.invoke(writes));
        }
    }
}
